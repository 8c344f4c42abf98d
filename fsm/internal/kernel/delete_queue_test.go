package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func TestDeleteQueue_LastsUntilItIsUsedAgain(t *testing.T) {
	h := atLatestVersion(t)
	remove := &fsmpb.Command{Kind: &fsmpb.Command_DeleteQueue{
		DeleteQueue: &fsmpb.DeleteQueue{Namespace: "default", Queue: "default"},
	}}
	wantListed := func(when string, want bool) {
		t.Helper()
		h.Reopen()
		v := h.M.View()
		defer v.Close()
		q, err := v.Queue("default", "default")
		inMetrics := h.M.Lines()[0].Name == "default"
		if (err == nil) != want || inMetrics != want || q.Paused {
			t.Fatalf("%s: the queue is %+v (%v), and in the metrics: %v", when, q, err, inMetrics)
		}
	}
	other := fsmtest.OpenWorker("other", 1, "t")
	other.GetOpenSession().Queues[0].Queue = "other"
	running := h.Apply(other, fsmtest.Submit("two", fsmtest.Build(t, "two", func(b *dag.Builder) {
		first := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: "other"}})
		b.Output(b.Task("b", dag.Step{Task: "t", Input: first}))
	}), `1`)).Grants[0]
	limit := &fsmpb.Limit{
		Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default", Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
	}
	delayed := fsmtest.With(fsmtest.Partitioned(t, "j", "", dag.Options{}), &fsmpb.JobOptions{StartInMs: 1000})
	id := fsmtest.JobID("j")
	for _, c := range []struct {
		name     string
		use, end *fsmpb.Command
	}{
		{name: "worker", use: fsmtest.OpenWorker("w", 1, "t"), end: fsmtest.CloseWorker(2, false)},
		{name: "delayed job", use: delayed, end: fsmtest.Cancel(id)},
		{name: "retried job", use: fsmtest.Retry(id), end: fsmtest.Cancel(id)},
		{name: "later step", use: fsmtest.Complete(running, `1`), end: fsmtest.Cancel(running.Task.Job)},
		{name: "limit", use: fsmtest.SetLimitOf(limit), end: fsmtest.DeleteLimitOf(limit)},
	} {
		h.Accepted(h.Apply(fsmtest.PauseQ("default"), fsmtest.DrainQ("default"), remove))
		h.Refused(remove, refusal.CodeNotFound)
		wantListed("before a "+c.name, false)
		h.Accepted(h.Apply(c.use))
		wantListed("with a "+c.name, true)
		h.Refused(remove, refusal.CodeConflict)
		h.Accepted(h.Apply(c.end))
	}
	h.Accepted(h.Apply(remove, fsmtest.Purge(id)))
	wantListed("after a finished job is purged", false)
	h.Apply(fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default"}))
	wantListed("with settings", true)
	h.CheckColdReplica()
}
