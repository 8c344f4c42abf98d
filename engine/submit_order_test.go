package engine

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

func withOneKey(jobs []*fsmpb.SubmitJob) (all []Submission) {
	for _, j := range jobs {
		all = append(all, Submission{Job: j})
	}
	return all
}

func (w *world) submitInOrder(all []Submission) []fsm.Answer {
	answers, _, err := w.eng.SubmitInOrder(w.ctx(), all)
	if err != nil {
		w.t.Error(err)
	}
	return answers
}

func TestSubmitInOrder_NothingOvertakesADeferredJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsmtest.SetEntryBudget(t, 1) // an entry applies only its first command
		w := newWorld(t, Config{EntryCommands: 4})
		var applied, want []string
		w.quiet()
		w.m.Opts.OnCommand = func(c *fsmpb.Command) { applied = append(applied, string(c.GetSubmitJob().GetJob())) }
		all := jobsOf(t, "a", 12)
		for _, j := range all {
			want = append(want, string(j.Job))
		}
		w.submitInOrder(withOneKey(all))
		if !slices.Equal(applied, want) {
			t.Errorf("applied %x, want %x", applied, want)
		}
	})
}

func TestSubmitInOrder_ARateLimitStopsOnlyNewJobsOfTheKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{EntryBytes: 2000})
		all := withOneKey(jobsOf(t, "a", 40))
		w.submit(all[38].Job)
		all[39].Key = 1
		limit := &fsmpb.SetNamespace{Name: "a", Rate: &fsmpb.Rate{N: 2, PeriodMs: 10}}
		if _, err := w.eng.SetNamespace(w.ctx(), limit); err != nil {
			t.Fatal(err)
		}
		w.quiet()
		w.log.cost = func([]byte) time.Duration { return 20 * time.Millisecond } // the next entry has room
		var accepted []int
		for i, a := range w.submitInOrder(all) {
			if a.Refusal == nil {
				accepted = append(accepted, i)
			} else if a.Refusal.Code != fsm.CodeOverloaded {
				t.Errorf("job %d: %v", i, a.Refusal)
			}
		}
		equal(t, accepted, 0, 1, 38, 39)
		if all, _ := w.eng.inbox.waitingIn([classes][]*lane{}); all != (load{}) {
			t.Errorf("the empty queue counts %+v", all)
		}
	})
}

func TestSubmitInOrder_DoesNotWaitAgainBehindAFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := costly(t, Config{EntryCommands: 4, QueueCommands: 10})
		done := make(chan []fsm.Answer)
		go func() { done <- w.submitInOrder(withOneKey(jobsOf(t, "a", 12))) }()
		synctest.Wait()
		backlog := w.async(jobsOf(t, "a", 200)...)
		<-done
		if waiting, _ := w.eng.inbox.waitingIn([classes][]*lane{}); waiting.commands < 100 {
			t.Errorf("only %d of 200 later jobs are still waiting", waiting.commands)
		}
		allTaken(t, backlog)
	})
}
