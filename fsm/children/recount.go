package children

import (
	"github.com/fanfold/fanfold/fsm/queues"
	"github.com/fanfold/fanfold/fsm/record"
)

// recountPage is how many jobs one firing of the timer reads. It is small because jobs can be
// large.
const recountPage = 50

// StartRecount starts a scan of all jobs at the upgrade to version 5. Before that version, a
// cancellation followed by a retry could make Many.Live underflow, and nothing would ever wake such
// a step.
func (t Tx) StartRecount() {
	if t.M.ClusterUsage().Jobs > 0 {
		t.SetTimer(t.Now+1, record.DutyRecount, record.TaskRef{})
	}
}

// FireRecount recounts the live items of the waiting steps in the next page of jobs after an ID.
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
			// Skip a step with deferred items, which only a paused parent has: a restart would
			// retry their children.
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

// recountWork is the amount of timer work that one page counts as. 20 pages fill an entry.
const recountWork = 2500
