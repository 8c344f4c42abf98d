package kernel_test

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// sharing returns the command that opens a session whose slots are shared by n queues, numbered
// from first.
func sharing(worker string, slots uint32, first, n int) *fsmpb.Command {
	c := fsmtest.OpenWorker(worker, 1, "t")
	o := c.GetOpenSession()
	o.Slots, o.Queues = slots, nil
	for q := first; q < first+n; q++ {
		o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: fmt.Sprint("queue-", q), Slots: 1})
	}
	return c
}

// When a shared slot becomes free, dispatch visits only those of the worker's queues that have a
// task, however many it serves.
func TestFreeSlot_OnlyQueuesThatHaveATaskAreLookedAt(t *testing.T) {
	h := fsmtest.NewHarness(t)
	r := h.Apply(sharing("w", 1, 0, 200),
		fsmtest.Partitioned(t, "a", "", dag.Options{Queue: "queue-7"}),
		fsmtest.Partitioned(t, "b", "", dag.Options{Queue: "queue-7"}),
		fsmtest.Partitioned(t, "c", "", dag.Options{Queue: "queue-150"}))
	if len(r.Grants) != 1 {
		t.Fatalf("%d grants of one slot", len(r.Grants))
	}
	if before, after := h.M.FreeShared(7); before != 0 || after != 2 {
		t.Errorf("%d queues are looked at, and %d were before; 2 have a task", after, before)
	}
}

// BenchmarkManyQueues submits, leases and completes tasks across 10 or 10,000 queues. A worker
// serves up to 250 queues, an entry has 50 tasks, and one operation is one task.
func BenchmarkManyQueues(b *testing.B) {
	for _, queues := range []int{10, 10_000} {
		b.Run(fmt.Sprint("queues=", queues), func(b *testing.B) {
			_, apply := benchMachine(b)
			workers := max(1, queues/250)
			for w := range workers {
				apply(sharing(fmt.Sprint("w", w), uint32(512/workers), w*queues/workers, queues/workers))
			}
			const entry = 50
			graphs := make([][]byte, queues)
			for q := range graphs {
				graphs[q] = dag.Encode(queued(b, fmt.Sprint("queue-", q)))
			}
			next := 0
			var grants []kernel.Grant
			turn := func() {
				var cmds []*fsmpb.Command
				for range entry {
					next = (next + 7919) % queues
					cmds = append(cmds, fsmtest.BenchSubmits(1, graphs[next])...)
				}
				for _, g := range grants {
					cmds = append(cmds, fsmtest.Complete(g, `{"ok":true}`))
				}
				grants = apply(cmds...).Grants
			}
			for range queues/entry + 1 {
				turn()
			}
			b.ResetTimer()
			for i := 0; i < b.N; i += entry {
				turn()
			}
			if len(grants) != entry {
				b.Fatalf("%d grants in an entry of %d tasks", len(grants), entry)
			}
		})
	}
}

// queued returns a graph of one task in the given queue.
func queued(t testing.TB, queue string) *dag.Graph {
	return fsmtest.Build(t, "one", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: queue}}))
	})
}
