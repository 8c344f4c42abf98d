//go:build full

package checker

import (
	"testing"

	"github.com/fanfold/fanfold/fsm"
)

func TestReruns_FinishedTaskRunsAgainOnlyAfterARetryAndUnderANewKey(t *testing.T) {
	parent, child, other := fsm.JobID{1}, fsm.JobID{2}, fsm.JobID{3}
	last := func(id fsm.JobID) *fsm.JobView {
		if id == child {
			return &fsm.JobView{PartOf: parent}
		}
		return nil
	}
	for name, c := range map[string]struct {
		retried    fsm.JobID
		key        uint32
		violations int
	}{
		"retry of the parent, new key": {parent, 1, 0},
		"retry of the parent, old key": {parent, 0, 1},
		"retry of another job":         {other, 1, 1},
	} {
		ref := fsm.TaskRef{Job: child}
		log := reruns([]event{
			{kind: granted, job: child, ref: ref, fence: fsm.Fence{Index: 1}},
			{kind: completed, job: child, ref: ref, fence: fsm.Fence{Index: 1}},
			{kind: retried, job: c.retried},
			{kind: granted, job: child, ref: ref, fence: fsm.Fence{Index: 4}, grant: fsm.Grant{Undone: c.key}},
		}, last)
		total := 0
		for _, v := range leases(log) {
			total += v.Total
		}
		if total != c.violations {
			t.Errorf("%s: %d violations, want %d", name, total, c.violations)
		}
	}
}
