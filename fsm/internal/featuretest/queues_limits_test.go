package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// A per-partition limit on a task spans queues, even for the partition "". When a lease ends in one
// queue, a task in another may start.
func TestLimit_PerPartitionOfATaskFreesOtherQueues(t *testing.T) {
	h := fsmtest.NewHarness(t)
	for _, q := range []string{"a", "b"} {
		c := fsmtest.OpenWorker("w"+q, 1, "t")
		c.GetOpenSession().Queues[0].Queue = q
		h.Apply(c)
	}
	h.Apply(fsmtest.SetLimitOf(&fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "t", Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1, PerPartition: true,
	}))
	r := h.Apply(fsmtest.Submit("a", fsmtest.OneStep(t, dag.Options{Queue: "a"}), `1`))
	if n := len(h.Apply(fsmtest.Submit("b", fsmtest.OneStep(t, dag.Options{Queue: "b"}), `1`)).Grants); n != 0 {
		t.Fatalf("%d leases above the limit", n)
	}
	if n := len(h.Apply(fsmtest.Complete(r.Grants[0], `1`)).Grants); n != 1 {
		t.Fatalf("%d leases when the limit had room again, want 1", n)
	}
	h.Replay(2)
}

// N can be raised on a rate limit whose burst is used up for years to come.
func TestLimit_RateOfAnotherN(t *testing.T) {
	testrun.Slow(t)
	h := fsmtest.NewHarness(t)
	l := &fsmpb.Limit{Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default", Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 1,
		PeriodMs: queues.LimitPeriodMax, Burst: 10_000}
	h.Apply(fsmtest.SetLimitOf(l))
	h.Apply(fsmtest.OpenWorker("w", 10_000, "t"))
	g := fsmtest.Build(t, "m", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()}))
	})
	h.Apply(fsmtest.Submit("a", g, "["+strings.Repeat("1,", 8_000)+"1]"))
	for h.Last.More {
		h.Apply()
	}
	l.N = queues.LimitNMax
	h.Apply(fsmtest.SetLimitOf(l))
	if r := h.Apply(fsmtest.Submit("b", g, "[1,1,1,1]")); len(r.Grants) != 0 {
		t.Fatalf("%d tasks started although the burst is used up", len(r.Grants))
	}
	h.Reopen()
	const intervalMS = 2592 // 30 days / 1,000,000
	for i := range 3 {
		h.Now += intervalMS - 1
		early := len(h.Apply().Grants)
		h.Now++
		if due := len(h.Apply().Grants); early != 0 || due != 1 {
			t.Fatalf("interval %d: %d tasks started before its end and %d at its end, want 0 and 1", i, early, due)
		}
	}
}

// Partitions that only a limit still tracks count toward the maximum number of partitions.
func TestPartitions_OfLimitsAreBounded(t *testing.T) {
	defer func(n int) { dispatch.MaxPartitions = n }(dispatch.MaxPartitions)
	dispatch.MaxPartitions = 3
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.SetLimitOf(&fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default", Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 1, PeriodMs: 60_000, PerPartition: true,
	}))
	h.Apply(fsmtest.OpenWorker("w", 10, "t"))
	for i := range 5 {
		r := h.Apply(fsmtest.Partitioned(t, fmt.Sprint("j", i), fmt.Sprint("p", i), dag.Options{}))
		if refused := r.Answers[0].Refusal != nil; refused != (i >= 3) {
			t.Fatalf("job %d: refused %v", i, refused)
		}
		if len(r.Grants) == 1 {
			h.Apply(fsmtest.Complete(r.Grants[0], `1`))
		}
	}
	by := fsmtest.Submit("by", fsmtest.OneStep(t, dag.Options{PartitionBy: "/x"}), `{"x":"p9"}`)
	if r := h.Apply(by); r.Answers[0].Refusal == nil {
		t.Fatal("a job whose task names its partition was taken at the bound")
	}
	h.Now += 120_000
	if r := h.Apply(by); r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	h.Replay(3)
}
