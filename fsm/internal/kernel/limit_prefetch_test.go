package kernel_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	rateKind        = fsmpb.LimitKind_LIMIT_KIND_RATE
	concurrencyKind = fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY
)

// limitedBacklog sets a limit, queues jobs, and opens a worker with 4 slots that prefetches 50 tasks.
func limitedBacklog(t *testing.T, version uint32, l *fsmpb.Limit, jobs int) (*fsmtest.Harness, []txn.Grant) {
	h := fsmtest.NewHarness(t)
	l.Namespace, l.Name = "default", "t"
	if l.Scope != fsmpb.LimitScope_LIMIT_SCOPE_TASK {
		l.Scope, l.Name = fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, "default"
	}
	h.Accepted(h.Apply(kernel.FinishUpgrade(version), &fsmpb.Command{Kind: &fsmpb.Command_SetLimit{SetLimit: &fsmpb.SetLimit{Limit: l}}}))
	g := fsmtest.OneStep(t, dag.Options{})
	var submissions []*fsmpb.Command
	for i := range jobs {
		submissions = append(submissions, fsmtest.Submit(fmt.Sprint(i), g, `1`))
	}
	h.Apply(submissions...)
	opened := h.Apply(fsmtest.OpenWorker("w", 4, "t"))
	return h, append(opened.Grants, h.Apply(fsmtest.Prefetch(opened.Answers[0].Session, "default", 50)).Grants...)
}

func TestPrefetch_OnlyUnderLimitsThatAreFarFromReached(t *testing.T) {
	for _, c := range []struct {
		version uint32
		limit   *fsmpb.Limit
		leases  int
	}{
		{6, &fsmpb.Limit{Kind: concurrencyKind, N: 1000}, 54},
		{5, &fsmpb.Limit{Kind: concurrencyKind, N: 1000}, 4},
		{6, &fsmpb.Limit{Kind: concurrencyKind, N: 266}, 10},
		{6, &fsmpb.Limit{Kind: concurrencyKind, N: 100}, 4},
		{6, &fsmpb.Limit{Kind: concurrencyKind, N: 1000, PerPartition: true}, 4},
		{6, &fsmpb.Limit{Kind: rateKind, N: 1000, PeriodMs: 1000, Burst: 1000}, 54},
		{6, &fsmpb.Limit{Kind: rateKind, N: 1000, PeriodMs: 1000, Burst: 1000, Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK}, 54},
		{5, &fsmpb.Limit{Kind: rateKind, N: 1000, PeriodMs: 1000, Burst: 1000}, 4},
		{6, &fsmpb.Limit{Kind: rateKind, N: 1000, PeriodMs: 1000, Burst: 300}, 4},
		{6, &fsmpb.Limit{Kind: fsmpb.LimitKind_LIMIT_KIND_WINDOW, N: 1000, PeriodMs: 1000}, 4},
	} {
		if _, grants := limitedBacklog(t, c.version, c.limit, 60); len(grants) != c.leases {
			t.Errorf("version %d, %v: %d leases, want %d", c.version, c.limit, len(grants), c.leases)
		}
	}
}

func TestPrefetch_UnderALimitBeginsInTheEntryThatFinishesTheUpgrade(t *testing.T) {
	h, before := limitedBacklog(t, 5, &fsmpb.Limit{Kind: concurrencyKind, N: 1000}, 60)
	if after := h.Apply(kernel.FinishUpgrade(6)).Grants; len(before) != 4 || len(after) != 50 {
		t.Errorf("%d leases before the upgrade, and %d with it; want 4 and 50", len(before), len(after))
	}
	h.CheckColdReplica()
}

func TestPrefetch_CountsEachItemOfAMapInItsQueuesLimit(t *testing.T) {
	h, _ := limitedBacklog(t, meta.Version, &fsmpb.Limit{Kind: concurrencyKind, N: 270}, 0)
	g := fsmtest.Build(t, "map", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()})) })
	if n := len(h.Apply(fsmtest.Submit("map", g, `[1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20]`)).Grants); n != 14 {
		t.Errorf("%d leases, want 14", n)
	}
}

// The rate must hold however long each prefetched task waits in its worker, up to 100 ms.
func TestPrefetch_KeepsARateLimitAndIsTheSameAfterARestart(t *testing.T) {
	const burst, perSecond = 340, 500
	h, held := limitedBacklog(t, meta.Version, &fsmpb.Limit{Kind: rateKind, N: perSecond, PeriodMs: 1000, Burst: burst}, 420)
	type start struct{ earliest, latest int64 }
	var starts []start
	note := func(grants []txn.Grant, delay int64) {
		for range grants {
			starts = append(starts, start{h.Now, h.Now + delay})
		}
	}
	note(held[:4], 0)
	note(held[4:], 100)
	for range 4 { // only time passes, and the limit gets room for more prefetch
		h.Now += 10
		note(h.Apply().Grants, 100)
	}
	if len(held) >= 54 || len(starts) != 54 {
		t.Errorf("%d leases at first, and %d after the limit has refilled; want fewer than 54, and 54", len(held), len(starts))
	}
	h.Now += 90
	note(h.Apply(fsmtest.OpenWorker("large", 1000, "t")).Grants, 0) // it takes what is left of the burst
	for _, first := range slices.Compact(slices.Clone(starts)) {
		for _, last := range slices.Compact(slices.Clone(starts)) {
			from, to, n := min(first.latest, last.earliest), last.earliest, int64(0)
			for _, s := range starts {
				if s.latest >= from && s.earliest <= to {
					n++
				}
			}
			if n > burst+(to-from)*perSecond/1000 {
				t.Fatalf("%d tasks can start within %d ms", n, to-from)
			}
		}
	}
	if len(starts) < burst {
		t.Errorf("only %d tasks have started", len(starts))
	}
	h.CheckColdReplica()
}
