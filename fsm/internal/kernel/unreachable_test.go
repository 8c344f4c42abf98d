package kernel_test

import (
	"math"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

var oneAttempt = dag.Options{Retry: dag.Retry{MaxAttempts: 1}}

func unreachable(g txn.Grant, ms int64) *fsmpb.Command {
	c := fsmtest.Failure(g, "connection refused", false)
	c.GetFailTask().UnreachableMs = ms
	return c
}

// waitAndRelease lets an attempt wait for ms, reports that, and returns the grants that follow.
func waitAndRelease(h *fsmtest.Harness, g txn.Grant, ms int64) []txn.Grant {
	h.Now += ms
	h.Apply(unreachable(g, ms))
	h.Now++
	return h.Apply().Grants
}

func TestUnreachable_MovesTheTaskWithoutAnAttempt(t *testing.T) {
	h := atLatestVersion(t)
	h.Apply(fsmtest.OpenWorker("cut off", 8, "t"))
	first := h.Apply(fsmtest.Submit("j", oneTask(t, "t", oneAttempt), `1`)).Grants[0]
	h.Apply(fsmtest.OpenWorker("healthy", 1, "t"), unreachable(first, 20_000))
	wantReason(t, h, "j", "its worker cut off could not reach a service")
	if answer := h.Apply(unreachable(first, 20_000)).Answers[0]; !answer.Duplicate {
		t.Errorf("a repeated report: got %+v, want a duplicate", answer)
	}
	h.Reopen()
	h.Now++
	next := h.Apply().Grants
	if len(next) != 1 || next[0].Session == first.Session || next[0].Attempt != first.Attempt {
		t.Fatalf("got the grants %+v, want the same attempt on the other worker", next)
	}
	h.CheckColdReplica()
}

func TestUnreachable_WaitsAddUpToAnAttempt(t *testing.T) {
	for _, c := range []struct {
		name     string
		workers  int
		waitMS   int64
		deadline int64
		want     int // reports until the job fails
	}{
		{name: "one worker", workers: 1, waitMS: 20_000, want: 2 * 15},
		{name: "two workers", workers: 2, waitMS: 20_000, want: 2 * 15},
		{name: "waits are rounded down", workers: 1, waitMS: 21_900, want: 2 * 15},
		{name: "a deadline ends only the attempts", workers: 1, waitMS: 20_000, deadline: 1000, want: 15},
	} {
		h := atLatestVersion(t)
		for range c.workers {
			h.Apply(fsmtest.OpenWorker("w", 1, "t"))
		}
		retry := dag.Retry{MaxAttempts: 2, FirstMS: 1, DeadlineMS: c.deadline}
		grants := h.Apply(fsmtest.Submit("j", oneTask(t, "t", dag.Options{Retry: retry}), `1`)).Grants
		reports := 0
		for ; len(grants) > 0 && reports < 100; reports++ {
			grants = waitAndRelease(h, grants[0], c.waitMS)
		}
		if state := h.State("j"); reports != c.want || state != record.JobFailure {
			t.Errorf("%s: got %v after %d reports, want FAILURE after %d", c.name, state, reports, c.want)
		}
	}
}

func TestUnreachable_CountsWhereATaskMayNotStartAgain(t *testing.T) {
	for _, c := range []struct {
		name      string
		version   uint32
		options   dag.Options
		waitMS    int64
		permanent bool
	}{
		{name: "version 10", version: meta.Version10, options: oneAttempt, waitMS: 20_000},
		{name: "at most once", version: meta.Version, options: dag.Options{AtMostOnce: true}, waitMS: 20_000},
		{name: "permanent", version: meta.Version, waitMS: 20_000, permanent: true},
		{name: "a huge wait", version: meta.Version, options: oneAttempt, waitMS: math.MaxInt64},
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(c.version), fsmtest.OpenWorker("w", 1, "t"))
		report := unreachable(h.Apply(fsmtest.Submit("j", oneTask(t, "t", c.options), `1`)).Grants[0], c.waitMS)
		report.GetFailTask().Permanent = c.permanent
		h.Apply(report)
		if s := h.M.State; s.Failures != 1 || s.Releases != 0 {
			t.Errorf("%s: got %d failures and %d releases, want 1 and 0", c.name, s.Failures, s.Releases)
		}
	}
}

func TestUnreachable_ASingleStepWaitsForABusyWorker(t *testing.T) {
	h, busy := besideABusyWorker(t, "long")
	grants := h.Apply(fsmtest.Submit("j", oneTask(t, "t", oneAttempt), `1`)).Grants
	grants = waitAndRelease(h, grants[0], 20_000)
	if grants = waitAndRelease(h, grants[0], 2000); len(grants) > 0 {
		t.Fatalf("got the grants %+v after two releases, want none", grants)
	}
	h.Apply(fsmtest.Complete(busy, `1`))
	h.Now += 2000
	if grants = h.Apply().Grants; len(grants) != 1 || grants[0].Session != busy.Session {
		t.Errorf("got the grants %+v, want one for session %d", grants, busy.Session)
	}
	h.CheckColdReplica()
}

func TestUnreachable_AnItemContinuesWithItsOtherAttempt(t *testing.T) {
	h, first, second := slowItem(t, oneAttempt)
	h.Apply(unreachable(first, 20_000))
	h.CheckColdReplica()
	h.Apply(fsmtest.Complete(second, "4"))
	if got, want := h.Result(fsmtest.JobID("a")), "[1,2,3,4]"; got != want {
		t.Errorf("got the result %s, want %s", got, want)
	}
}
