package durable_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// The ledger tests change a function under its jobs, and compare what an external system has
// applied, by idempotency key, with plain Go. A journal can look right after a double charge.

// programsPerFleet is small because a test cluster checks its whole state after each log entry.
const programsPerFleet = 12

// fullTier is set under the build tag full.
var fullTier bool

// inFleets runs a test for each group of programs. To repeat one, pass its name as -seed.
func inFleets(t *testing.T, test func(f *ledgerFleet, first uint64)) {
	few := programsPerFleet
	if fullTier {
		few *= 4
	}
	for first := *seed; first < *seed+programCount(few, 20*programsPerFleet); first += programsPerFleet {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			inWorld(t, func(w *world) {
				f := &ledgerFleet{world: w}
				f.startServices()
				test(f, first)
			})
		})
	}
}

// rollout replaces one release with another while jobs arrive.
type rollout struct {
	name     string
	from, to codeRelease
	// mayHold has the releases that need not fit the other one's jobs.
	mayHold []codeRelease
	// rounds has the arguments of runPlain that give a permitted outcome.
	rounds []int
}

func TestDifferential_EffectsAcrossDeploys(t *testing.T) {
	for _, r := range []rollout{
		{
			name: "mark", from: beforeChange, to: changeMarked,
			mayHold: []codeRelease{beforeChange},
			rounds:  []int{newCode, 1, 2, oldCode},
		},
		{name: "adopt", from: changeMarked, to: changeAdopted, rounds: []int{newCode}},
		{name: "remove", from: changeAdopted, to: afterChange, rounds: []int{newCode}},
		{
			name: "unmarked", from: beforeChange, to: afterChange,
			mayHold: []codeRelease{beforeChange, afterChange},
			rounds:  []int{newCode, oldCode},
		},
	} {
		t.Run(r.name, func(t *testing.T) {
			holds := 0
			inFleets(t, func(f *ledgerFleet, first uint64) { holds += r.run(f, first) })
			if t.Logf("%d holds", holds); len(r.mayHold) > 0 && holds == 0 {
				t.Error("the edits were too mild")
			}
		})
	}
}

// run deploys, rolls back, runs both releases together, and deploys for good.
func (r rollout) run(f *ledgerFleet, first uint64) (holds int) {
	marked := !slices.Contains(r.mayHold, r.to)
	const perPhase = programsPerFleet / 4
	submitOne := func() {
		seed := first + uint64(len(f.jobs))
		f.submit(ledgered, seed, changedProgram(rand.New(rand.NewPCG(seed, 4)), ledgerKinds, marked))
		time.Sleep(1710 * time.Millisecond)
	}
	deploy := func(release codeRelease, aWhile func()) {
		for _, j := range f.deploy(release, aWhile) {
			holds++
			if !slices.Contains(r.mayHold, release) {
				f.fault(j, "needless hold by the %s code", release)
			}
		}
	}
	for _, release := range []codeRelease{r.from, r.to, r.from} {
		f.drain()
		deploy(release, func() {
			for range perPhase {
				submitOne()
			}
		})
	}
	f.start(r.to)
	for i := range perPhase {
		submitOne()
		f.drainOldest()
		f.start([]codeRelease{r.from, r.to}[i%2])
	}
	f.drain()
	effectsBefore := map[*ledgerJob]int{}
	for _, j := range f.jobs {
		effectsBefore[j] = len(f.effectsOf(j))
	}
	deploy(r.to, settle)
	if !marked {
		f.drain()
		deploy(r.from, settle)
	}
	for _, j := range f.jobs {
		if p, ok := r.match(f, j); ok && marked && p.lastOld > effectsBefore[j] {
			f.fault(j, "a round took the old code after the last old worker had stopped")
		}
	}
	return holds
}

// match returns the first permitted run that has a job's effects and result, or reports a fault.
func (r rollout) match(f *ledgerFleet, j *ledgerJob) (_ plainRun, ok bool) {
	var permitted []string
	for _, from := range r.rounds {
		p := runPlain(j.Ops, from)
		if slices.Equal(f.effectsOf(j), p.effects()) && f.endedLike(j, p) {
			return p, true
		}
		permitted = append(permitted, fmt.Sprintf("\nplain:   %q", p.effects()))
	}
	f.fault(j, "the outcome of no version, in state %s%s", f.state(j.ID()), strings.Join(slices.Compact(permitted), ""))
	return plainRun{}, false
}
