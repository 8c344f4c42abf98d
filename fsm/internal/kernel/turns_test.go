package kernel_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The first worker fails everything, and each job ends before the next is submitted.
func TestTurns_EachIdleWorkerGetsItsShare(t *testing.T) {
	for name, change := range map[string]func(i int, o *fsmpb.OpenSession){
		"equal":           func(int, *fsmpb.OpenSession) {},
		"different sizes": func(i int, o *fsmpb.OpenSession) { o.Queues[0].Slots = uint32(9 - i%3) },
		"shared slots":    func(_ int, o *fsmpb.OpenSession) { o.Slots = 4 },
		"a pool for each": func(i int, o *fsmpb.OpenSession) { o.Version = fmt.Sprint("v", i) },
	} {
		for _, workers := range []int{2, 3, 40} {
			h := atLatestVersion(t)
			h.M.Opts.CheckInvariants = workers < 10
			for i := range workers {
				open := fsmtest.OpenWorker(fmt.Sprint("w", i), 4, "t", "u")
				change(i, open.GetOpenSession())
				h.Apply(open)
			}
			h.Apply(fsmtest.Prefetch(1, "default", 64)) // as failing quickly would; not with shared slots
			for i := range 4 * workers {
				task := oneTask(t, []string{"t", "u"}[i%2], dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 1}})
				g := h.Apply(fsmtest.Submit(fmt.Sprint(i), task, `1`)).Grants[0]
				if want := uint64(i/2%workers + 1); g.Session != want {
					t.Fatalf("%s, %d workers: job %d goes to %d, want %d", name, workers, i, g.Session, want)
				}
				if g.Session == 1 {
					h.Apply(fsmtest.Failure(g, "no mount", false))
					h.Now++
					g = h.Apply().Grants[0]
				}
				h.Apply(fsmtest.Complete(g, `1`))
			}
		}
	}
}

// naiveTurns is the rule of docs/internals/scheduling.md for one task name. Workers count from 0.
type naiveTurns struct {
	slots, idle []int
	failing     []bool
	next        int
}

func (n *naiveTurns) choose() int {
	usual := slices.Index(n.idle, slices.Max(n.idle))
	for {
		w := n.next
		n.next = (w + 1) % len(n.slots)
		bothEmpty := n.idle[w] == n.slots[w] && n.idle[usual] == n.slots[usual]
		if n.idle[w] > 0 && (n.idle[w] == n.idle[usual] || bothEmpty || n.failing[usual]) {
			n.idle[w]--
			return w
		}
	}
}

func TestTurns_AgreeWithTheNaiveModel(t *testing.T) {
	task := oneTask(t, "t", dag.Options{})
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := atLatestVersion(t)
		m := naiveTurns{failing: make([]bool, 3+seed)}
		for i := range m.failing {
			slots := 2 + 2*r.IntN(2)
			m.slots = append(m.slots, slots)
			open := fsmtest.OpenWorker(fmt.Sprint("w", i), uint32(slots), "t")
			open.GetOpenSession().Version = fmt.Sprint("v", slots)
			open.GetOpenSession().Slots = uint32(slots) * uint32(seed%2)
			h.Apply(open)
		}
		m.idle = slices.Clone(m.slots)
		var running []txn.Grant
		for i := range 70 {
			if len(running) == 0 || (slices.Max(m.idle) > 0 && r.IntN(5) < 3) {
				g := h.Apply(fsmtest.Submit(fmt.Sprint(i), task, `1`)).Grants[0]
				if want := uint64(m.choose() + 1); g.Session != want {
					t.Fatalf("seed %d: job %d goes to %d, want %d; %+v", seed, i, g.Session, want, m)
				}
				running = append(running, g)
				continue
			}
			at := r.IntN(len(running))
			g := running[at]
			running = slices.Delete(running, at, at+1)
			m.idle[g.Session-1]++
			m.failing[g.Session-1] = r.IntN(4) == 0
			if m.failing[g.Session-1] {
				h.Apply(fsmtest.Failure(g, "no", true))
			} else {
				h.Apply(fsmtest.Complete(g, `1`))
			}
		}
		h.CheckColdReplica()
	}
}
