//go:build full

package mutants

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/runner"
	"github.com/fanfold/fanfold/jepsen-lite/internal/workload"
)

func TestBugs_EachHasItsTextItsCellAndItsCheckers(t *testing.T) {
	var listed []string
	for _, b := range Bugs {
		listed = append(listed, b.Name)
		if _, err := workload.Find(b.Workload); err != nil && !b.Simulated {
			t.Errorf("%s: %v", b.Name, err)
		}
		if _, err := nemesis.Find(b.Nemeses); err != nil {
			t.Errorf("%s: %v", b.Name, err)
		}
		if len(b.Caught) == 0 || b.About == "" {
			t.Errorf("%s: nothing says what it is, or what should catch it", b.Name)
		}
	}
	slices.Sort(listed)
	var there []string
	files, err := texts.ReadDir("bugs")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		there = append(there, strings.TrimSuffix(f.Name(), ".txt"))
	}
	if diff := cmp.Diff(there, listed); diff != "" {
		t.Errorf("bugs with a text, and in the bank (-text +bank):\n%s", diff)
	}
}

func source(name string) ([]byte, error) { return os.ReadFile(filepath.Join("..", "..", "..", name)) }

func TestBugs_ATextThatIsNoLongerThereIsNamed(t *testing.T) {
	other := func(name string) ([]byte, error) {
		text, err := source(name)
		return bytes.ReplaceAll(text, []byte("leaseOf(t, id, fence, ref)"), []byte("leased(t, id, fence, ref)")), err
	}
	b := Bug{Name: "nofence"}
	if _, err := b.planted(other); err == nil || !strings.Contains(err.Error(), "nofence: fsm/internal/worker/report.go contains the text to replace 0 times") {
		t.Errorf("a changed product: %v", err)
	}
}

func TestBugs_EveryLawHasOne(t *testing.T) {
	const laws = 16 // docs/internals/guarantees.md
	for law := 1; law <= laws; law++ {
		if !slices.ContainsFunc(Bugs, func(b Bug) bool { return b.Law == law }) {
			t.Errorf("no bug breaks law %d", law)
		}
	}
	if !slices.IsSortedFunc(Bugs, func(a, b Bug) int { return a.Law - b.Law }) {
		t.Error("the bugs are not in the order of the laws")
	}
}

// broken is a run in which invariants were broken.
func broken(ids ...string) *runner.Summary {
	s := &runner.Summary{Verdicts: []evidence.Verdict{{ID: "L1", Count: 1}}}
	for _, id := range ids {
		s.Verdicts = append(s.Verdicts, evidence.Verdict{ID: id, Count: 1, Total: 1, Violations: []string{"of " + id}})
	}
	return s
}

func TestRun_ABugIsCaughtByWhatShouldCatchItOnly(t *testing.T) {
	runs := map[string][]*runner.Summary{
		"a": {broken(), nil, broken("S1"), broken("S1", "A2")},
		"b": {broken("S1"), broken("S1"), broken(), broken()},
		"":  {broken(), broken()},
	}
	rows, err := Run(t.Context(), Config{
		Bugs: []Bug{
			{Name: "a", Workload: "submit", Nemeses: []string{"kill-leader"}, Caught: []string{"A2", "A10"}},
			{Name: "b", Workload: "submit", Nemeses: []string{"kill-leader"}, Caught: []string{"D1"}},
			{Name: "b", Workload: "submit", Nemeses: []string{"disk-slow"}, Caught: []string{"S1"}},
		},
		Runs: 4, Seed: 7, Dir: t.TempDir(), Control: true,
		Build: func(_ context.Context, b *Bug, path string) error {
			name := ""
			if b != nil {
				name = b.Name
			}
			return os.WriteFile(path, []byte(name), 0o755)
		},
		Run: func(_ context.Context, binary string, _ []string) (*runner.Summary, error) {
			text, err := os.ReadFile(binary)
			if err != nil {
				return nil, err
			}
			name := string(text)
			if len(runs[name]) == 0 {
				return broken("S1"), nil
			}
			s := runs[name][0]
			if runs[name] = runs[name][1:]; s == nil {
				return nil, errors.New("no leader")
			}
			return s, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	var got []Row
	for _, r := range rows {
		r.Seconds = 0
		got = append(got, r)
	}
	want := []Row{
		{Bug: "a", Cell: "submit × kill-leader", Caught: []string{"A2"}, Others: []string{"S1"}, Runs: 4, First: "of A2",
			Command: "go run -overlay \"$(go run ./jepsen-lite bugbank plant a)\" ./jepsen-lite run --workload submit --nemesis kill-leader --time 15s --settle 30s --seed 10"},
		{Bug: "b", Cell: "submit × kill-leader", Runs: 4, Why: "none of D1 was violated",
			Command: "go run -overlay \"$(go run ./jepsen-lite bugbank plant b)\" ./jepsen-lite run --workload submit --nemesis kill-leader --time 15s --settle 30s --seed 10"},
		{Bug: "b", Cell: "submit × disk-slow", Caught: []string{"S1"}, Runs: 1, First: "of S1",
			Command: "go run -tags chaos -overlay \"$(go run ./jepsen-lite bugbank plant b)\" ./jepsen-lite run --workload submit --nemesis disk-slow --time 15s --settle 30s --seed 7"},
		{Control: true, Cell: "submit × kill-leader", Runs: 1,
			Command: "go run ./jepsen-lite run --workload submit --nemesis kill-leader --time 15s --settle 30s --seed 7"},
		{Control: true, Cell: "submit × disk-slow", Runs: 1,
			Command: "go run ./jepsen-lite run --workload submit --nemesis disk-slow --time 15s --settle 30s --seed 7"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
}

func TestRun_AControlThatDoesNotHoldIsNotOK(t *testing.T) {
	rows, err := Run(t.Context(), Config{
		Bugs: []Bug{{Name: "a", Workload: "submit", Caught: []string{"A2"}}}, Runs: 1, Dir: t.TempDir(), Control: true,
		Build: func(context.Context, *Bug, string) error { return nil },
		Run:   func(context.Context, string, []string) (*runner.Summary, error) { return broken("A2"), nil },
	})
	if err != nil || len(rows) != 2 || !rows[0].OK() || rows[1].OK() {
		t.Errorf("%+v, %v; want a bug that is caught and a control that is not", rows, err)
	}
}
