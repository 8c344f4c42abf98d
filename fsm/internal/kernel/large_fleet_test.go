package kernel_test

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// fleetShapes are ways to set up the workers of a fleet, and the jobs that they run.
var fleetShapes = []struct {
	name   string
	worker func(i int, o *fsmpb.OpenSession)
	job    *fsmpb.JobOptions
}{
	{"dedicated slots", func(int, *fsmpb.OpenSession) {}, nil},
	{"shared slots", func(_ int, o *fsmpb.OpenSession) { o.Slots = 4 }, nil},
	{"both kinds of slots", func(i int, o *fsmpb.OpenSession) { o.Slots = uint32(i % 2 * 4) }, nil},
	{"most workers run another task", func(i int, o *fsmpb.OpenSession) {
		if i < 490 || i >= 500 {
			o.Slots, o.Kinds[0].Name = uint32(i%2*8), "other"
		}
	}, nil},
	{"pinned jobs", func(i int, o *fsmpb.OpenSession) { o.Version = fmt.Sprint("v", i%2) }, &fsmpb.JobOptions{Version: "v1"}},
	{"unique keys", func(int, *fsmpb.OpenSession) {}, &fsmpb.JobOptions{Unique: &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST}}},
}

// largeFleet is a machine with idle workers of four slots.
type largeFleet struct {
	apply func(...*fsmpb.Command) *txn.Result
	graph []byte
	job   *fsmpb.JobOptions
}

func newLargeFleet(t testing.TB, workers, shape int) largeFleet {
	_, apply := benchMachine(t)
	apply(kernel.FinishUpgrade(meta.Version))
	for first := 0; first < workers; first += 100 {
		var cmds []*fsmpb.Command
		for i := first; i < first+100; i++ {
			open := fsmtest.OpenWorker(fmt.Sprint("w", i), 4, "t")
			fleetShapes[shape].worker(i, open.GetOpenSession())
			cmds = append(cmds, open)
		}
		apply(cmds...)
	}
	return largeFleet{apply, dag.Encode(fsmtest.Chain(t, 1)), fleetShapes[shape].job}
}

// run submits n jobs in one entry, and completes their tasks in the following ones.
func (f largeFleet) run(n int) (tasks, visits int) {
	cmds := fsmtest.BenchSubmits(n, f.graph)
	for _, c := range cmds {
		if f.job != nil {
			fsmtest.With(c, f.job)
		}
	}
	for len(cmds) > 0 {
		r := f.apply(cmds...)
		tasks, visits, cmds = tasks+len(r.Grants), visits+r.Work.Visits, cmds[:0]
		for _, g := range r.Grants {
			cmds = append(cmds, fsmtest.Complete(g, `1`))
		}
	}
	return tasks, visits
}

func TestDispatch_WorkDoesNotGrowWithTheFleet(t *testing.T) {
	for shape, c := range fleetShapes {
		t.Run(c.name, func(t *testing.T) {
			measure := func(workers int) (visits int) {
				f := newLargeFleet(t, workers, shape)
				for _, n := range []int{1, 1, 100} {
					tasks, v := f.run(n)
					if tasks == 0 {
						t.Fatal("no task was dispatched")
					}
					visits += v
				}
				return visits
			}
			if small, large := measure(500), measure(5_000); 10*large > 12*small {
				t.Errorf("%d visits with 500 workers, and %d with 5,000", small, large)
			}
		})
	}
}

// BenchmarkFleet submits, leases and completes tasks in fleets of two sizes, one to an entry and in
// bulk.
func BenchmarkFleet(b *testing.B) {
	for shape, c := range fleetShapes[:2] {
		for _, batch := range []int{1, fsmtest.BenchBatch} {
			for _, workers := range []int{500, 5_000} {
				b.Run(fmt.Sprintf("%s/batch=%d/workers=%d", c.name, batch, workers), func(b *testing.B) {
					f := newLargeFleet(b, workers, shape)
					b.ResetTimer()
					for i := 0; i < b.N; i += batch {
						f.run(batch)
					}
				})
			}
		}
	}
}
