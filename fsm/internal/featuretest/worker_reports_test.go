package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// wantAnswer checks the code of a rejection. The zero code stands for an accepted command.
func wantAnswer(t *testing.T, a txn.Answer, want refusal.Code) {
	t.Helper()
	var accepted refusal.Code
	switch {
	case a.Refusal == nil && want != accepted:
		t.Errorf("the command is accepted, want %s", want)
	case a.Refusal != nil && want == accepted:
		t.Errorf("the command is rejected, want it accepted: %v", a.Refusal)
	case a.Refusal != nil && a.Refusal.Code != want:
		t.Errorf("the rejection is %s, want %s: %v", a.Refusal.Code, want, a.Refusal)
	}
}

func wantJobState(t *testing.T, h *fsmtest.Harness, want record.JobState) {
	t.Helper()
	if got := h.State("a"); got != want {
		t.Errorf("the job is %s, want %s", got, want)
	}
}

// harnessWith returns a machine of the latest version that has accepted the commands.
func harnessWith(t *testing.T, commands ...*fsmpb.Command) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Accepted(h.Apply(commands...))
	return h
}

// leaseOneTask submits job a, whose only task has the given options, and returns its lease.
func leaseOneTask(t *testing.T, o dag.Options) (*fsmtest.Harness, txn.Grant) {
	h := harnessWith(t, fsmtest.OpenWorker("w", 2, "t"), fsmtest.Submit("a", fsmtest.OneStep(t, o), "1"))
	return h, h.Last.Grants[0]
}

func TestSaveTask_TellsARepeatedSaveFromAnother(t *testing.T) {
	type save struct {
		owner, sequence uint64 // the owner is a step of a function
		data            string
	}
	for _, c := range []struct {
		name          string
		second        save // the first is {owner: 1, sequence: 5, data: "1"}
		want          refusal.Code
		wantDuplicate bool
	}{
		{name: "the same again", second: save{owner: 1, sequence: 5, data: "1"}, wantDuplicate: true},
		{name: "other data", second: save{owner: 1, sequence: 6, data: "2"}, want: refusal.CodeConflict},
		{name: "delayed, of an earlier step", second: save{owner: 2, sequence: 4, data: "2"}, wantDuplicate: true},
		{name: "of a later step", second: save{owner: 2, sequence: 6, data: "2"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, g := leaseOneTask(t, dag.Options{Durable: true})
			apply := func(s save) txn.Answer {
				command := fsmtest.Save(g, 1, "charge", s.sequence, s.data)
				command.GetSaveTask().Owner = s.owner
				return h.Answer(command)
			}
			apply(save{owner: 1, sequence: 5, data: "1"})
			a := apply(c.second)
			wantAnswer(t, a, c.want)
			if a.Duplicate != c.wantDuplicate {
				t.Errorf("Duplicate is %v, want %v", a.Duplicate, c.wantDuplicate)
			}
		})
	}
}

func TestCompleteTask_ValidRepliesDoNotExcuseAnInvalidResult(t *testing.T) {
	h, g := leaseOneTask(t, dag.Options{})
	h.Refused(replying(fsmtest.Complete(g, strings.Repeat("1", job.MaxInline+1)), record.KeyHash{1}, "1"),
		refusal.CodeTooLarge)
	h.Accepted(h.Apply(fsmtest.Complete(g, "1"))) // the lease is still valid
}

func TestAppendStream_SaysWhetherTheAttemptOrTheJobHasEnded(t *testing.T) {
	for _, c := range []struct {
		name     string
		afterMS  int64
		commands []*fsmpb.Command
		want     refusal.Code
	}{
		{name: "timed out", afterMS: 1000, want: refusal.CodeStale},
		{name: "canceled", commands: []*fsmpb.Command{fsmtest.Cancel(jobA)}, want: refusal.CodeCanceled},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, g := leaseOneTask(t, dag.Options{HardTimeoutMS: 1000})
			h.Now += c.afterMS
			h.Apply(c.commands...)
			h.Refused(fsmtest.Append(g, 1, "[1]"), c.want)
		})
	}
}

func TestFailTask_ThePolicyDecidesByTheTypeOfTheError(t *testing.T) {
	for _, c := range []struct {
		errorType string
		want      record.JobState
	}{
		{errorType: "Unwanted", want: record.JobCanceled},
		{errorType: "Hopeless", want: record.JobFailure},
		{errorType: "Other", want: record.JobRunning},
	} {
		t.Run(c.errorType, func(t *testing.T) {
			policy := dag.Retry{DiscardOn: []string{"Unwanted"}, PermanentOn: []string{"Hopeless"}}
			h, g := leaseOneTask(t, dag.Options{Retry: policy})
			failure := fsmtest.Failure(g, "no", false)
			failure.GetFailTask().Error.Type = c.errorType
			h.Accepted(h.Apply(failure))
			wantJobState(t, h, c.want)
		})
	}
}

// A task with a crash limit of 1 must not start again if its worker may have started it.
func TestReleaseTask_ALostLeaseEndsATaskThatMustNotStartTwice(t *testing.T) {
	for _, c := range []struct {
		name                      string
		leaseLost, afterReconnect bool
		isolates, drains          bool
		crashLimit                uint32
		wantState                 record.JobState
		wantEnd                   job.AttemptEnd
	}{
		{
			name: "the worker says so", leaseLost: true, crashLimit: 1,
			wantState: record.JobFailure, wantEnd: job.EndWorkerLost,
		},
		{
			name: "the task may start twice", leaseLost: true, crashLimit: 2,
			wantState: record.JobRunning, wantEnd: job.EndWorkerLost,
		},
		{
			name: "a worker of 0.3 has reconnected", afterReconnect: true, isolates: true, crashLimit: 1,
			wantState: record.JobFailure, wantEnd: job.EndWorkerLost,
		},
		{
			name: "that worker drains", afterReconnect: true, isolates: true, drains: true, crashLimit: 1,
			wantState: record.JobRunning, wantEnd: job.EndReleased,
		},
		{
			name: "its task may start twice", afterReconnect: true, isolates: true, crashLimit: 2,
			wantState: record.JobRunning, wantEnd: job.EndReleased,
		},
		{
			name: "an older worker has reconnected", afterReconnect: true, crashLimit: 1,
			wantState: record.JobRunning, wantEnd: job.EndReleased,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			open := fsmtest.OpenWorker("w", 1, "t")
			open.GetOpenSession().Announce = &fsmpb.Announce{Isolate: c.isolates}
			graph := fsmtest.OneStep(t, dag.Options{Retry: dag.Retry{CrashLimit: c.crashLimit}})
			h := harnessWith(t, open, fsmtest.Submit("a", graph, "1"))
			g := h.Last.Grants[0]
			if c.drains {
				h.Apply(drainWorker(g.Session))
			}
			release := fsmtest.Release(g)
			release.GetReleaseTask().LeaseLost = c.leaseLost
			release.GetReleaseTask().AfterReconnect = c.afterReconnect
			h.Accepted(h.Apply(release))
			wantJobState(t, h, c.wantState)
			if got, want := h.AttemptText(jobA, 10), "#1 "+c.wantEnd.String(); !strings.Contains(got, want) {
				t.Errorf("the attempts are %q, want %q", got, want)
			}
		})
	}
}

func TestDetachSessions_PostponesOnlyTheTimeoutsThatFallIntoTheOutage(t *testing.T) {
	const outageMS, ttlMS = 5000, 10_000
	for _, c := range []struct {
		name      string
		timeoutMS int64
		canceled  bool
		wantMS    int64 // when the attempt times out; 0 for never
	}{
		{name: "in the outage", timeoutMS: 2000, wantMS: outageMS + ttlMS},
		{name: "after it", timeoutMS: 20_000, wantMS: 20_000},
		{name: "of a revoked lease", timeoutMS: 2000, canceled: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := leaseOneTask(t, dag.Options{HardTimeoutMS: c.timeoutMS})
			start := h.Now
			if c.canceled {
				h.Apply(fsmtest.Cancel(jobA))
			}
			detach := &fsmpb.DetachSessions{ServingMs: start + outageMS}
			h.Accepted(h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_DetachSessions{DetachSessions: detach}}))
			var got int64
			for h.Now < start+25_000 && got == 0 {
				h.Now += 5000
				if len(h.Apply().Revokes) > 0 {
					got = h.Now - start
				}
			}
			if got != c.wantMS {
				t.Errorf("the attempt timed out after %d ms, want %d", got, c.wantMS)
			}
		})
	}
}
