package jobindex

import (
	"fmt"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// check compares what a job says of itself, and asks the index for it.
func (w *world) check(t *testing.T, x *Index, job, queue, want string) fsm.ActivityView {
	t.Helper()
	v, id := w.M.View(), fsmtest.JobID(job)
	defer v.Close()
	a, err := v.Activity(id, queue, "")
	if got := fmt.Sprintf("%s: %s", a.Activity, a.Detail); err != nil || got != want {
		t.Fatalf("job %s: got %q, %v; want %q", job, got, err, want)
	}
	for other := fsm.ActivityPaused; other <= fsm.ActivityScheduled; other++ {
		q := NewMatcher(w.M, Filter{Namespace: "default", Queue: queue, Activity: other})
		found, err := x.candidates(t.Context(), q, fsm.JobID{}, 100, q.selectsTimeless)
		ids := found.IDs
		if err != nil || slices.Contains(ids, id) != (other == a.Activity) {
			t.Fatalf("job %s is %s, and the index has %v under %s (%v)", job, a.Activity, ids, other, err)
		}
	}
	return a
}

func TestActivity_OfWorkflows(t *testing.T) {
	w := newWorld(t)
	x := New(func() *fsm.Machine { return w.M })
	w.Apply(fsmtest.OpenWorker("w", 10, "t", "undo"))
	run := func(job, input string, steps func(b *dag.Builder)) []fsm.Grant {
		return w.Apply(fsmtest.Submit(job, fsmtest.Build(t, job, steps), input)).Grants
	}

	grants := run("two", "1", func(b *dag.Builder) {
		b.Task("idle", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: "idle"}})
		b.Output(b.Task("busy", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: dag.Retry{MaxAttempts: 4}}}))
	})
	w.check(t, x, "two", "", "STARTED: running on w")
	w.check(t, x, "two", "idle", "PENDING: queued in idle")
	w.Apply(fsmtest.Failure(grants[0], "boom", false))
	if a := w.check(t, x, "two", "", "RETRY: backing off before attempt 2 of 4"); a.LastError != "boom" || a.UntilMS <= w.Wall() {
		t.Errorf("retry: %+v", a)
	}
	w.Apply(fsmtest.Pause(fsmtest.JobID("two"), ""))
	w.check(t, x, "two", "", "PAUSED: paused: test")

	run("signal", "1", func(b *dag.Builder) {
		b.Output(b.Signal("ok", dag.Step{Task: "approved", Input: dag.Input()}))
	})
	if a := w.check(t, x, "signal", "", "WAITING: waiting for signal approved"); a.Signal != "approved" {
		t.Errorf("signal: %+v", a)
	}

	run("delay", "1", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{DelayMS: 60_000}}))
	})
	w.check(t, x, "delay", "", "SCHEDULED: starts 1m0s after its dependencies finish")

	grants = run("map", "[1,2]", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()})) })
	w.Apply(fsmtest.Failure(grants[0], "boom", false))
	w.check(t, x, "map", "", "STARTED: step m: 1 running, 0 done")
	view := w.M.View()
	defer view.Close()
	ids, _, _ := x.Retrying(t.Context(), view, "default", "", "t", 10)
	if !slices.Equal(ids, []fsm.JobID{fsmtest.JobID("map")}) {
		t.Errorf("retrying: %v", ids)
	}
	w.Apply(fsmtest.Complete(grants[1], "1"))
	w.check(t, x, "map", "", "RETRY: step m: 1 backing off, 1 done")
	w.Apply(fsmtest.RetryNow(fsmtest.JobID("map")))
	w.check(t, x, "map", "", "STARTED: step m: 1 running, 1 done")

	grants = run("saga", "1", func(b *dag.Builder) {
		first := b.Task("first", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
		b.Output(b.Task("second", dag.Step{Task: "t", Input: first}))
	})
	grants = w.Apply(fsmtest.Complete(grants[0], "1")).Grants
	grants = slices.Concat(w.Apply(fsmtest.Failure(grants[0], "boom", true)).Grants, w.Apply().Grants)
	w.check(t, x, "saga", "", "COMPENSATING: job "+grants[0].Task.Job.String()+" is running its compensation")
	w.Apply(fsmtest.Complete(grants[0], "1"))
	w.Apply()
	w.check(t, x, "saga", "", ": ")
}

func TestActivity_ThrottledTenantCountsInTheQueuesLatency(t *testing.T) {
	w := newWorld(t)
	x := New(func() *fsm.Machine { return w.M })
	w.Apply(fsmtest.OpenWorker("w", 10, "t"), fsmtest.SetLimitOf(&fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default", PerPartition: true,
		Kind: fsmpb.LimitKind_LIMIT_KIND_WINDOW, N: 1, PeriodMs: 60_000,
	}))
	g := fsmtest.Build(t, "mail", func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{PartitionBy: "/tenant"}}))
	})
	w.Apply(fsmtest.Complete(w.Apply(fsmtest.Submit("first", g, `{"tenant":"acme"}`)).Grants[0], "1"))
	w.Apply(fsmtest.Submit("second", g, `{"tenant":"acme"}`), fsmtest.Submit("other", g, `{"tenant":"zeta"}`))
	w.check(t, x, "second", "", "THROTTLED: queue default in partition acme is at its rate limit of 1 attempts per 1m0s")
	w.check(t, x, "other", "", "STARTED: running on w")
	if l := w.M.Lines()[0]; l.OldestMS == 0 || l.ThrottledMS != l.OldestMS {
		t.Errorf("the queue's latency: %+v", l)
	}
	if ids := w.list(t, x, Filter{Namespace: "default", Partition: "acme"}, 10); len(ids) != 2 {
		t.Errorf("acme has the jobs %v, want the finished and the throttled one", ids)
	}
}
