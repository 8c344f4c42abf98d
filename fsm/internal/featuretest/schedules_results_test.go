package featuretest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// Two runs fail for different addresses. Below their versions, neither the schedule nor the
// dead-letter queue may store more than it did.
func TestSchedule_ResultsAndErrorGroupsWaitForTheirVersion(t *testing.T) {
	for _, c := range []struct {
		version          uint32
		groups, failures int
	}{
		{version: meta.Version9, groups: 2, failures: 0},
		{version: meta.VersionRunResults, groups: 1, failures: 2},
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(c.version), fsmtest.OpenWorker("w", 1, "t"))
		h.Apply(fsmtest.Every(t, "s", 2000, func(c *fsmpb.SetSchedule) { c.RetainMs = 2500 }))
		for _, who := range []string{"ann", "bob"} {
			h.Now += 2000
			h.Apply(fsmtest.Failure(h.Apply().Grants[0], fmt.Sprintf("no mailbox %s@example.com", who), true))
		}
		v := h.M.View()
		groups, _, err := v.DeadGroupsIgnoringAddresses("default", nil)
		v.Close()
		if err != nil || len(groups) != c.groups {
			t.Errorf("version %d: %d groups, %v", c.version, len(groups), err)
		}
		h.Now += 3000 // both jobs are deleted
		h.Apply()
		s := h.Schedule("s")
		v = h.M.View()
		failed, _, err := v.FailedRuns(s)
		v.Close()
		if err != nil || len(failed) != c.failures {
			t.Errorf("version %d: the failed runs are %+v, %v", c.version, failed, err)
		}
		h.Replay(2)
	}
}

// A fork has repaired a failed run. The schedule must remember that after the run's job is deleted.
func TestSchedule_AReplacedRunDoesNotFailAgainWhenItIsDeleted(t *testing.T) {
	for _, c := range []struct {
		replaces bool
		failures int
	}{
		{replaces: false, failures: 1},
		{replaces: true, failures: 0},
	} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t"))
		h.Apply(fsmtest.Every(t, "s", 2000, nil))
		h.Now += 2000
		run := h.Apply().Grants[0]
		h.Apply(fsmtest.Failure(run, "no mailbox", true))
		options := &fsmpb.JobOptions{ForkOf: run.Task.Job[:], ForkReplaces: c.replaces}
		fork := h.Created(fsmtest.With(fsmtest.Submit("fork", fsmtest.Chain(t, 1), "2"), options))
		h.Apply(fsmtest.Complete(fork.Grants[0], "2"))
		h.Accepted(h.Apply(fsmtest.Purge(run.Task.Job)))
		s := h.Schedule("s")
		v := h.M.View()
		failed, _, err := v.FailedRuns(s)
		v.Close()
		if err != nil || len(failed) != c.failures {
			t.Errorf("fork_replaces is %v: the failed runs are %+v, %v", c.replaces, failed, err)
		}
		h.Replay(2)
	}
}
