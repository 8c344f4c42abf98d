package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// openIsolating returns the session of a new worker with two slots that supports crash isolation.
func openIsolating(h *fsmtest.Harness, name string, kinds ...string) uint64 {
	open := fsmtest.OpenWorker(name, 2, kinds...)
	open.GetOpenSession().Announce = &fsmpb.Announce{Isolate: true}
	return h.Answer(open).Session
}

// submitKind submits a job with one task of the given kind. The job is named after that kind.
func submitKind(t *testing.T, h *fsmtest.Harness, kind string, policy dag.Retry) {
	g := fsmtest.Build(t, kind, func(b *dag.Builder) {
		b.Output(b.Task(kind, dag.Step{Task: kind, Input: in, Options: dag.Options{Retry: policy}}))
	})
	h.Accepted(h.Apply(fsmtest.Submit(kind, g, "1")))
}

// passSeconds applies an entry every second, so that timers fire about when they are due.
func passSeconds(h *fsmtest.Harness, seconds int) {
	for range seconds {
		h.Now += 1000
		h.Apply()
	}
}

// wantSession checks where the only task of a job runs. Session 0 stands for nowhere.
func wantSession(t *testing.T, h *fsmtest.Harness, name string, want uint64) {
	t.Helper()
	if step := h.Job(fsmtest.JobID(name)).Steps[0]; step.Session != want {
		t.Fatalf("task %s is %s on session %d, want session %d", name, step.State, step.Session, want)
	}
}

// A canceled suspect runs until its worker stops it, so it may still cause the crash. It is not
// convicted, because its lease is revoked, and neither is the task beside it.
func TestSuspects_ACrashDuringTheTrialOfACanceledTaskConvictsNobody(t *testing.T) {
	for _, c := range []struct {
		name          string
		crashedBefore bool
	}{
		{name: "the bystander counts its first crash"},
		{name: "the bystander survives at its crash limit", crashedBefore: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := harnessWith(t)
			crashAfter := func(seconds int, session uint64) {
				passSeconds(h, seconds)
				h.Accepted(h.Apply(fsmtest.CloseWorker(session, true)))
			}
			submitKind(t, h, "bystander", dag.Retry{CrashLimit: 2})
			if c.crashedBefore {
				crashAfter(16, openIsolating(h, "slow", "bystander")) // too late for a trial
			}
			submitKind(t, h, "suspect", dag.Retry{CrashLimit: 2})
			crashAfter(10, openIsolating(h, "first", "suspect"))

			// The first trial crashes after its host has admitted another task, so it is repeated.
			passSeconds(h, 2)
			second := openIsolating(h, "second", "suspect", "admitted")
			submitKind(t, h, "admitted", dag.Retry{CrashLimit: 10})
			passSeconds(h, 11)
			wantSession(t, h, "suspect", second)
			wantSession(t, h, "admitted", second)
			third := openIsolating(h, "third", "suspect", "bystander")
			crashAfter(0, second)
			passSeconds(h, 24)
			wantSession(t, h, "suspect", third)
			wantSession(t, h, "bystander", third)

			// A cancellation in an earlier entry would end the trial.
			h.Accepted(h.Apply(fsmtest.Cancel(fsmtest.JobID("suspect")), fsmtest.CloseWorker(third, true)))
			step := h.Job(fsmtest.JobID("bystander")).Steps[0]
			if step.State != record.TaskRetry {
				t.Errorf("the bystander is %s, want %s", step.State, record.TaskRetry)
			}
			if step.Crashes != 1 {
				t.Errorf("the bystander has %d crashes, want 1", step.Crashes)
			}
		})
	}
}

// Below VersionGroupTrials, the wait for a trial has a timeout, which shares its timer with the
// retry deadline.
func TestSuspects_TheWaitForATrialAndTheRetryDeadlineEachKeepTheirTime(t *testing.T) {
	for _, c := range []struct {
		name                string
		deadlineMS, afterMS int64
		want                record.JobState
	}{
		{name: "the deadline comes first", deadlineMS: 10_000, afterMS: 10_000, want: record.JobFailure},
		{name: "the wait ends first", deadlineMS: hour, afterMS: lease.TrialWaitMS, want: record.JobRunning},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(meta.VersionGroupTrials - 1))
			submitKind(t, h, "a", dag.Retry{CrashLimit: 2, DeadlineMS: c.deadlineMS})
			h.Accepted(h.Apply(fsmtest.CloseWorker(openIsolating(h, "w", "a"), true)))
			passSeconds(h, 2) // the backoff
			h.Now += c.afterMS
			h.Apply()
			wantJobState(t, h, c.want)
		})
	}
}

func TestRetryPlacement_WaitsForAHealthyWorkerOnlyWithinTheDeadline(t *testing.T) {
	const failing = 2 // the session
	for _, c := range []struct {
		name       string
		deadlineMS int64
		want       uint64 // the session that runs the third attempt; 0 while it waits
	}{
		{name: "there is time", deadlineMS: hour},
		{name: "the deadline is near", deadlineMS: 200, want: failing},
	} {
		t.Run(c.name, func(t *testing.T) {
			busy := fsmtest.Submit("busy", fsmtest.OneStep(t, dag.Options{}), "1")
			h := harnessWith(t, fsmtest.OpenWorker("healthy", 1, "t"), busy)
			h.Apply(fsmtest.OpenWorker("failing", 1, "t"))
			submitKind(t, h, "t", dag.Retry{MaxAttempts: 5, FirstMS: 1, CapMS: 1, DeadlineMS: c.deadlineMS})
			for range 2 {
				wantSession(t, h, "t", failing)
				h.Accepted(h.Apply(fsmtest.Failure(h.Last.Grants[0], "no", false)))
				h.Now += 10
				h.Apply()
			}
			wantSession(t, h, "t", c.want)
		})
	}
}
