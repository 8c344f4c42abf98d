package kernel_test

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// When a lease ends, dispatch visits the other queues of its task type only if the type's limit was
// full, since only then can tasks be held back there. There may be very many such queues.
func TestLimit_OnlyAFullOneHoldsOtherQueuesBack(t *testing.T) {
	const queues = 1000
	h := fsmtest.NewHarness(t)
	in := func(queue string) *dag.Graph {
		return fsmtest.Build(t, "in-"+queue, func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: queue}}))
		})
	}
	worker := func(queue string, slots uint32) *fsmpb.Command {
		c := fsmtest.OpenWorker("w-"+queue, slots, "t")
		c.GetOpenSession().Queues[0].Queue = queue
		return c
	}
	limit := func(n uint64) *fsmpb.Command {
		return fsmtest.SetLimitOf(&fsmpb.Limit{Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: n})
	}
	h.M.Opts.CheckInvariants = false
	var cmds []*fsmpb.Command
	for i := range queues {
		cmds = append(cmds, fsmtest.Submit(fmt.Sprint("far", i), in(fmt.Sprint("far", i)), `1`))
	}
	h.Accepted(h.Apply(cmds...))
	h.Accepted(h.Apply(limit(3), worker("a", 3), worker("b", 3)))
	for i := range 3 {
		h.Accepted(h.Apply(fsmtest.Submit(fmt.Sprint("a", i), in("a"), `1`)))
	}
	held := h.M.Held()
	if r := h.Accepted(h.Apply(fsmtest.Submit("b", in("b"), `1`))); len(held) != 3 || len(r.Grants) != 0 {
		t.Fatalf("%d leases, and %d above the limit", len(held), len(r.Grants))
	}

	r := h.Accepted(h.Apply(fsmtest.Complete(held[0], `1`)))
	if len(r.Grants) != 1 || r.Grants[0].Queue != "b" {
		t.Fatalf("a place under a full limit has become free, and %+v was leased: it is for queue b", r.Grants)
	}
	if r.Work.Visits < queues {
		t.Errorf("%d visits: the test does not see the other queues", r.Work.Visits)
	}
	h.Accepted(h.Apply(limit(4)))
	if r := h.Accepted(h.Apply(fsmtest.Complete(held[1], `1`))); r.Work.Visits > queues/10 {
		t.Errorf("%d visits for a lease under a limit that had room", r.Work.Visits)
	}
	h.M.Opts.CheckInvariants = true
	h.Apply()
	h.Replay(5)
}
