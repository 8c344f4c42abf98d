//go:build full

package matrix

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/runner"
)

// outcomes returns a fake for runner.Run that yields the given summaries for each workload.
func outcomes(of map[string][]runner.Summary) func(context.Context, runner.Config) (*runner.Summary, error) {
	var mu sync.Mutex
	return func(_ context.Context, c runner.Config) (*runner.Summary, error) {
		mu.Lock()
		defer mu.Unlock()
		if len(of[c.Workload]) == 0 {
			return nil, errors.New("no leader")
		}
		s := of[c.Workload][0]
		of[c.Workload] = of[c.Workload][1:]
		s.Dir = c.Dir
		return &s, os.WriteFile(filepath.Join(c.Dir, "history.jsonl"), nil, 0o644)
	}
}

func TestRun_OnlyAValidRunWithoutViolationHasHeld(t *testing.T) {
	held := runner.Summary{Operations: map[string]map[history.Outcome]int{"submit": {history.OK: 100, history.Unknown: 2}}, Faults: make([]evidence.Fault, 3)}
	violated := runner.Summary{Verdicts: []evidence.Verdict{{ID: "A1", Total: 2}}, Invalid: []string{"too little load"}}
	invalid := runner.Summary{Invalid: []string{"no effect"}}
	rows, err := Run(t.Context(), Config{
		Cells: []Cell{{Workload: "a"}, {Workload: "b"}, {Workload: "c"}, {Workload: "d"}, {Workload: "e"}},
		Dir:   t.TempDir(), Parallel: 2,
		Run: outcomes(map[string][]runner.Summary{"a": {held}, "b": {violated, held}, "c": {invalid, held}, "d": {invalid, invalid, held}}),
	})
	if err != nil {
		t.Fatal(err)
	}
	type result struct {
		Verdict Verdict
		Runs    int
	}
	var got []result
	for _, r := range rows {
		got = append(got, result{r.Verdict, r.Runs})
	}
	if diff := cmp.Diff([]result{{Held, 1}, {Violated, 1}, {Held, 2}, {Invalid, 2}, {Failed, 1}}, got); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
	want := Totals{Cells: 5, Held: 2, Violated: 1, Invalid: 1, Failed: 1, Operations: 200, Unknown: 4, Faults: 6, Violations: 2}
	if diff := cmp.Diff(want, Sum(rows)); diff != "" {
		t.Errorf("totals (-want +got):\n%s", diff)
	}
	for i, kept := range []bool{false, true} {
		if _, err := os.Stat(filepath.Join(rows[i].Dir, "history.jsonl")); kept != (err == nil) {
			t.Errorf("%s: the evidence is kept: %t", rows[i].Verdict, err == nil)
		}
		if _, err := os.Stat(filepath.Join(rows[i].Dir, "summary.json")); err != nil {
			t.Error(err)
		}
	}
}

func TestRun_AnInconclusiveRunIsRepeatedForLonger(t *testing.T) {
	var times []time.Duration
	_, err := Run(t.Context(), Config{
		Cells: []Cell{{Workload: "a"}}, Dir: t.TempDir(), Trial: runner.Config{Time: time.Minute},
		Run: func(_ context.Context, c runner.Config) (*runner.Summary, error) {
			times = append(times, c.Time)
			return &runner.Summary{Dir: c.Dir, Invalid: []string{"no effect"}}, nil
		},
	})
	if err != nil || !slices.Equal(times, []time.Duration{time.Minute, 2 * time.Minute}) {
		t.Errorf("the runs took %v: %v", times, err)
	}
}

func TestRun_AnInconclusiveRunIsRepeatedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		running, crowded := map[string]bool{}, map[string]bool{} // by directory
		cells := slices.Repeat([]Cell{{Workload: "robust"}}, 9)
		cells[1].Workload, cells[2].Workload = "delicate", "delicate"
		rows, err := Run(t.Context(), Config{
			Cells: cells, Dir: t.TempDir(), Trial: runner.Config{Time: time.Minute}, Parallel: 3,
			Run: func(_ context.Context, c runner.Config) (*runner.Summary, error) {
				mu.Lock()
				for other := range running {
					crowded[other], crowded[c.Dir] = true, true
				}
				running[c.Dir] = true
				mu.Unlock()
				time.Sleep(c.Time)
				mu.Lock()
				defer mu.Unlock()
				delete(running, c.Dir)
				if c.Workload == "delicate" && crowded[c.Dir] {
					return &runner.Summary{Dir: c.Dir, Invalid: []string{"overloaded"}}, nil
				}
				return &runner.Summary{Dir: c.Dir}, nil
			},
		})
		if err != nil || len(rows) != len(cells) {
			t.Fatalf("got %d rows: %v", len(rows), err)
		}
		for i, r := range rows {
			if r.Verdict != Held || (r.Runs == 2) != (r.Workload == "delicate") {
				t.Errorf("cell %d, %s: %s after %d runs", i, r.Workload, r.Verdict, r.Runs)
			}
		}
	})
}

func TestCells_SmokeHasWhatThereIsAndSaysWhatItLeavesOut(t *testing.T) {
	cells, left := only(smoke[:len(smoke)-1], []string{"submit", "lease"}, []string{"kill-leader", "kill-worker", "clock-offset"})
	if diff := cmp.Diff([]Cell{smoke[0], cell("lease", "clock-offset")}, cells); diff != "" {
		t.Errorf("cells (-want +got):\n%s", diff)
	}
	if len(cells)+len(left) != len(smoke)-1 {
		t.Errorf("%d cells and %d left out, of %d", len(cells), len(left), len(smoke)-1)
	}
	if quiet, _ := only(smoke, []string{"submit"}, nil); len(quiet) != 1 || quiet[0].String() != "submit × nothing" {
		t.Errorf("cells without a nemesis: %v", quiet)
	}
}

func TestCells_NightlyCrossesAllAndIsTheSameOfTheSameSeed(t *testing.T) {
	workloads, nemeses := []string{"submit", "timers"}, []string{"kill-all", "kill-one", "kill-leader", "flap", "brand-new"}
	cells := nightly(workloads, nemeses, 7)
	if diff := cmp.Diff(cells, nightly(workloads, nemeses, 7)); diff != "" {
		t.Errorf("two lists of one seed differ:\n%s", diff)
	}
	if len(cells) != 5+4 { // kill, odd links, brand-new, mixed, none; timers skips odd links
		t.Errorf("%d cells: %v", len(cells), cells)
	}
	if !slices.ContainsFunc(cells, func(c Cell) bool { return slices.Equal(c.Nemeses, []string{"brand-new"}) }) {
		t.Error("a nemesis that no column names is left out")
	}
}

func TestRun_NightlyPartitionsFiveVotersAndANonVoter(t *testing.T) {
	cells, _, err := Cells("nightly", 1)
	at := slices.IndexFunc(cells, func(c Cell) bool { return c.Large && strings.Contains(c.String(), "partition") })
	if err != nil || at < 0 {
		t.Fatalf("no such cell: %v", err)
	}
	var got runner.Config
	_, err = Run(t.Context(), Config{Cells: cells[at : at+1], Dir: t.TempDir(), Run: func(_ context.Context, c runner.Config) (*runner.Summary, error) {
		got = c
		return &runner.Summary{Dir: c.Dir}, nil
	}})
	if err != nil || got.Nodes != 5 || !got.NonVoter {
		t.Errorf("the trial has %d nodes, non-voter %t: %v", got.Nodes, got.NonVoter, err)
	}
}

func TestCells_NightlyHasTheFaultsOfWorkersWithTheirWorkloadOnly(t *testing.T) {
	cells, _, err := Cells("nightly", 1)
	for _, name := range []string{"starve-worker", "long-outage", "power-cut", "evictions", "leader-churn"} {
		with := slices.DeleteFunc(slices.Clone(cells), func(c Cell) bool { return !slices.Contains(c.Nemeses, name) })
		if err != nil || len(with) != 2 || with[0].Workload != "workers" || with[1].Workload != "workers" || with[0].Proxy == with[1].Proxy {
			t.Errorf("%s is in %v: %v", name, with, err)
		}
	}
}

func TestCells_TheTiersOfThisProgramAreNotEmpty(t *testing.T) {
	for _, tier := range Tiers {
		cells, _, err := Cells(tier, 1)
		if err != nil || len(cells) < 3 {
			t.Errorf("%s: %v, %v", tier, cells, err)
		}
		for _, store := range []string{"wal", "bolt"} {
			if !slices.ContainsFunc(cells, func(c Cell) bool { return c.LogStore == store }) {
				t.Errorf("%s: no cell keeps its logs in %s", tier, store)
			}
		}
	}
	for seed := range uint64(100) {
		if cells, _, _ := Cells("smoke", seed); !slices.ContainsFunc(cells[:3], func(c Cell) bool { return c.LogStore == "bolt" }) {
			t.Errorf("seed %d: no early cell of the smoke tier uses bolt", seed)
		}
	}
	if _, _, err := Cells("weekly", 1); err == nil {
		t.Error("a tier that there is not is not refused")
	}
}

func TestCells_RandomTakesEveryWorkloadInTurn(t *testing.T) {
	workloads, nemeses := []string{"submit", "timers", "lease"}, []string{"kill-all", "flap", "reset"}
	cells := randomTier(workloads, nemeses, 7)
	if diff := cmp.Diff(cells, randomTier(workloads, nemeses, 7)); diff != "" {
		t.Errorf("two lists of one seed differ:\n%s", diff)
	}
	for i := range 10 {
		var turn, distinct []string
		for _, c := range cells[3*i : 3*i+3] {
			turn = append(turn, c.Workload)
			distinct = slices.Compact(slices.Sorted(slices.Values(c.Nemeses)))
			if n := len(c.Nemeses); n == 0 || n > maxMixedNemeses || len(distinct) != n {
				t.Errorf("nemeses %v", c.Nemeses)
			}
		}
		slices.Sort(turn)
		if !slices.Equal(turn, []string{"lease", "submit", "timers"}) {
			t.Errorf("turn %d has the workloads %v", i, turn)
		}
	}
}

func TestRun_ForEndsTheBeginningOfCellsAndNotTheCells(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := 0
		rows, err := Run(t.Context(), Config{
			Cells: make([]Cell, 100), Dir: t.TempDir(), For: 25 * time.Second,
			Run: func(context.Context, runner.Config) (*runner.Summary, error) {
				time.Sleep(10 * time.Second)
				ended++
				return &runner.Summary{Dir: t.TempDir()}, nil
			},
		})
		if err != nil || len(rows) != 3 || ended != 3 {
			t.Errorf("%d cells, %d ended, %v; want those begun at 0, 10 and 20 s", len(rows), ended, err)
		}
	})
}

func TestDigest_CountsRunsAndTellsThoseThatDidNotHold(t *testing.T) {
	dir := t.TempDir()
	o := &Outcome{Tier: "random", Seconds: 100, Rows: []Row{
		{Cell: cell("submit", "flap", "reset"), Verdict: Held, Operations: 5, LongestGap: 1500 * time.Millisecond},
		{Cell: cell("submit", "flap"), Verdict: Held, Operations: 6},
		{Cell: cell("lease", "reset"), Verdict: Violated, Broken: []string{"A1"}, Violations: 2, Again: "again 7"},
	}}
	if err := o.Save(dir); err != nil {
		t.Fatal(err)
	}
	read, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	text := Digest([]*Outcome{read, read})
	for _, line := range []string{
		"| runs | 6 |", "| ... passed | 4 |", "| ... violated an invariant | 2 |", "| time | 3m20s |", "| violations | 4 |",
		"| longest outage | 1.5s |", "| operations that succeeded | 22 |",
		"| runs that passed | lease | submit |", "| flap | · | 4 |", "| reset | · | 2 |", "- **VIOLATED**, lease × reset: A1.\n  Again: `again 7`",
	} {
		if !strings.Contains(text, line+"\n") {
			t.Errorf("the line %q is missing in\n%s", line, text)
		}
	}
	if _, err := Load(t.TempDir()); err == nil {
		t.Error("a directory without an outcome is not refused")
	}
}

func TestWithHistory_UpgradesNeedTheirOlderProgram(t *testing.T) {
	cells, _, err := Cells("smoke", 1)
	if err != nil {
		t.Fatal(err)
	}
	if kept, left := WithHistory(cells, func(string) bool { return true }); len(kept) != len(cells) || len(left) > 0 {
		t.Errorf("with all commits %d of %d cells are kept", len(kept), len(cells))
	}
	kept, left := WithHistory(cells, func(string) bool { return false })
	if len(kept)+len(left) != len(cells) || len(left) == 0 || !strings.Contains(left[0], "upgrade") {
		t.Errorf("without them %d of %d cells are kept, and %v are left out", len(kept), len(cells), left)
	}
}

// If these faults were drawn with the others, every seed would choose other cells than it did.
func TestCells_TheFaultsOfLongLivedClientsComeLast(t *testing.T) {
	aimed := func(c Cell) bool {
		return slices.ContainsFunc(c.Nemeses, func(name string) bool {
			return slices.Contains([]string{"remove-node", "silence-one", "transfer-idle"}, name)
		})
	}
	for tier, want := range map[string]int{"smoke": 1, "nightly": 8, "random": 0} {
		cells, _, err := Cells(tier, 1)
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		if first := slices.IndexFunc(cells, aimed); first >= 0 {
			got = len(cells) - first
		}
		if got != want {
			t.Errorf("%s: got %d cells from the first with such a fault on, want %d", tier, got, want)
		}
	}
}
