package kernel_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// With a deep backlog, each fairness key gets slots in proportion to its weight, regardless of
// which was submitted first.
func TestPartitions_ShareByWeight(t *testing.T) {
	h := fsmtest.NewHarness(t)
	var cmds []*fsmpb.Command
	for i := range 120 {
		cmds = append(cmds, fsmtest.Partitioned(t, fmt.Sprint("x", i), "x", dag.Options{}))
	}
	h.Apply(cmds...)
	cmds = []*fsmpb.Command{{Kind: &fsmpb.Command_SetQueue{SetQueue: &fsmpb.SetQueue{
		Namespace: "default", Queue: "default", Weights: map[string]uint32{"y": 3},
	}}}}
	h.Now += 600_000 // the backlog of x is old
	for i := range 120 {
		cmds = append(cmds, fsmtest.Partitioned(t, fmt.Sprint("y", i), "y", dag.Options{}))
	}
	h.Apply(cmds...)
	r := h.Apply(fsmtest.OpenWorker("w", 100, "t"))
	y := 0
	for _, g := range r.Grants {
		for i := range 120 {
			if g.Task.Job == fsmtest.JobID(fmt.Sprint("y", i)) {
				y++
			}
		}
	}
	if len(r.Grants) != 100 || y < 74 || y > 76 {
		t.Fatalf("%d grants, %d of them to the partition of weight 3 of 4", len(r.Grants), y)
	}
}

// A submission with a new fairness key is rejected at the maximum number of keys, and accepted once
// there is room.
func TestPartitions_AboveTheBoundAreRefused(t *testing.T) {
	defer func(n int) { dispatch.MaxPartitions = n }(dispatch.MaxPartitions)
	dispatch.MaxPartitions = 2
	h := fsmtest.NewHarness(t)
	r := h.Apply(fsmtest.OpenWorker("w", 1, "t"), fsmtest.Partitioned(t, "a", "x", dag.Options{}),
		fsmtest.Partitioned(t, "b", "y", dag.Options{}), fsmtest.Partitioned(t, "c", "z", dag.Options{}),
		fsmtest.Partitioned(t, "d", "", dag.Options{}))
	if a := r.Answers[3]; a.Refusal == nil || a.Refusal.Code != refusal.CodeOverloaded || r.Answers[4].Refusal != nil {
		t.Fatalf("the third partition: %+v, no partition: %+v", a, r.Answers[4])
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if a := h.Apply(fsmtest.Partitioned(t, "c", "z", dag.Options{})).Answers[0]; a.Refusal != nil {
		t.Fatal(a.Refusal)
	}
}

// Ageing lets an old task of low priority overtake newer urgent ones, so no task starves.
func TestPriority_AnOldTaskGoesBeforeAMoreUrgentOne(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Partitioned(t, "old", "", dag.Options{Priority: 10}))
	h.Now += 9*dispatch.DefaultAgeingMS - 1
	h.Apply(fsmtest.Partitioned(t, "urgent", "", dag.Options{Priority: 1}))
	h.Now += 2
	h.Apply(fsmtest.Partitioned(t, "late", "", dag.Options{Priority: 1}))
	r := h.Apply(fsmtest.OpenWorker("w", 2, "t"))
	if got := namesOf(r.Grants, "old", "urgent", "late"); !slices.Equal(got, []string{"urgent", "old"}) {
		t.Fatalf("granted %v", got)
	}
}

// Queues share a worker's slots by weight. In strict mode, the queue with the greatest weight takes
// all slots.
func TestSharedSlots_QueuesTakeTurnsByWeight(t *testing.T) {
	for strict, want := range map[bool]int{false: 25, true: 0} {
		h := fsmtest.NewHarness(t)
		var cmds []*fsmpb.Command
		for i := range 200 {
			cmds = append(cmds, fsmtest.Partitioned(t, fmt.Sprint("lo", i), "", dag.Options{Queue: "lo"}),
				fsmtest.Partitioned(t, fmt.Sprint("hi", i), "", dag.Options{Queue: "hi"}))
		}
		h.Apply(cmds...)
		c := fsmtest.OpenWorker("w", 1, "t")
		o := c.GetOpenSession()
		o.Slots, o.Strict = 100, strict
		o.Queues = []*fsmpb.QueueSlots{{Queue: "lo", Slots: 1}, {Queue: "hi", Slots: 3}}
		r := h.Apply(c)
		lo := 0
		for _, g := range r.Grants {
			if g.Queue == "lo" {
				lo++
			}
		}
		if len(r.Grants) != 100 || lo < want-1 || lo > want+1 {
			t.Fatalf("strict %v: %d grants, %d of the lesser queue", strict, len(r.Grants), lo)
		}
	}
}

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
