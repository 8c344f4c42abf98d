//go:build full

package simulation

import (
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func TestCluster_SeedsHold(t *testing.T) { hold(t, TierCluster, 4) }

func TestLarge_SeedsHold(t *testing.T) { hold(t, TierLarge, 1) }

func TestCore_SeedsHold(t *testing.T) { hold(t, TierCore, 20) }

// hold runs the first seeds of a tier. FANFOLD_SIM_SEEDS sets their number, and
// FANFOLD_SIM_SEED the first one.
func hold(t *testing.T, tier string, otherwise int) {
	first, seeds := number("FANFOLD_SIM_SEED", 1), number("FANFOLD_SIM_SEEDS", otherwise)
	logger := quiet
	if os.Getenv("FANFOLD_TEST_LOG") != "" {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p, err := Generate(tier, uint64(seed))
			if err != nil {
				t.Fatal(err)
			}
			r := simulate(t, p, logger)
			t.Logf("virtual %v cpu %v entries %d ops %d fired %v writes %v %+v digest %s",
				r.Virtual, r.CPU, r.Entries, r.Ops, r.Fired, r.Writes, r.Submissions, r.Digest)
			if r.Failed() {
				t.Error(r.Why(), r.Broken)
			}
			for id := range r.Checked {
				if !slices.ContainsFunc(r.Checks, func(v evidence.Verdict) bool { return v.ID == id && v.Rule != "" }) {
					t.Errorf("check %s has no name", id)
				}
			}
		})
	}
}

func TestTotals_SumEachCheckOverThePlans(t *testing.T) {
	totals := new(Campaign).totals()
	totals.add(&Result{Checks: []evidence.Verdict{{ID: "T2", Rule: "one", Count: 2}, {ID: "T2", Rule: "two", Count: 1}}})
	totals.add(&Result{
		Checks:      []evidence.Verdict{{ID: "T2", Rule: "one" + checker.NotChecked + "nightly", Count: 3, Total: 1}},
		Submissions: evidence.Submissions{Acked: 9, Lost: 1, Duplicated: 2, Repeated: 3},
	})
	want := []evidence.Verdict{{ID: "T2", Rule: "one", Count: 5, Total: 1}, {ID: "T2", Rule: "two", Count: 1}}
	if !reflect.DeepEqual(totals.Checks, want) || totals.Acked != 9 || totals.Lost != 1 || totals.Duplicated != 2 || totals.Repeated != 3 {
		t.Errorf("totals: %+v", totals)
	}
}

func number(variable string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return n
	}
	return otherwise
}

// A power failure at a write loses nothing. `sim --writes` tests every write. This test crashes
// each node once, or twice if FANFOLD_TEST_NIGHTLY is set.
func TestWrites_NothingIsLost(t *testing.T) {
	p, err := scenario(1)
	if err != nil {
		t.Fatal(err)
	}
	whole := simulate(t, p, quiet)
	if whole.Failed() {
		t.Fatal(whole.Why())
	}
	for node, writes := range whole.Writes {
		if writes < 50 {
			t.Errorf("node %d writes only %d times", node, writes)
		}
		for i := range 2 {
			if i != node%2 && !testrun.Nightly() {
				continue
			}
			p.Crash = &CrashAt{Node: node, Write: writes * (2 + 3*i) / 6, After: i == 0}
			if r := simulate(t, p, quiet); r.Failed() {
				t.Errorf("crash %s: %s", p.Crash, r.Why())
			}
		}
	}
}
