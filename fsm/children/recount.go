package children

import (
	"github.com/fanfold/fanfold/fsm/queues"
	"github.com/fanfold/fanfold/fsm/record"
)

// recountPage is how many jobs one timer reads. Jobs can be large.
const recountPage = 50

// StartRecount starts a walk over all jobs at the upgrade to version 5. Before that version, a
// cancel and a retry could wrap Many.Live around, and no timer or child would wake such a step.
func (t Tx) StartRecount() {
	if t.M.ClusterUsage().Jobs > 0 {
		t.SetTimer(t.Now+1, record.DutyRecount, record.TaskRef{})
	}
}

// FireRecount recounts the live items of the waiting steps in the next jobs after an ID.
func (t Tx) FireRecount(after record.JobID) {
	page := queues.In(t.Tx).JobsAfter(after, recountPage)
	for _, j := range page {
		t.SpendJob(j)
		if j.State.Ended() || j.Round == 0 {
			continue
		}
		j = t.Job(j.ID)
		for i := range j.Steps {
			ref := j.Ref(uint32(i))
			if !waits(j, ref.Step) {
				continue
			}
			// Only a paused parent defers items. A restart would reopen their children.
			if m := ManyOf(t, ref); m != nil && len(m.deferred) == 0 {
				t.restart(ref, m.Total)
			}
		}
	}
	if len(page) == recountPage {
		t.Work += recountWork
		t.SetTimer(t.Now, record.DutyRecount, record.TaskRef{Job: page[recountPage-1].ID})
	}
}

// recountWork is what a page counts toward the work of an entry's timers: 20 pages fill an entry.
const recountWork = 2500
