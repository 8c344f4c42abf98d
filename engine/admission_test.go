package engine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Submissions over a namespace's rate limit stay out of the log, and the namespace still gets its
// full rate.
func TestGates_ARateIsKeptBeforeTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		bound := func(n uint64) {
			if _, err := w.eng.SetNamespace(w.ctx(), &fsmpb.SetNamespace{Name: "loud", Rate: &fsmpb.Rate{N: n, PeriodMs: 1000}}); err != nil {
				t.Fatal(err)
			}
		}
		bound(20)
		logged := 0
		w.log.onPropose = decoded(func(e *fsmpb.Entry) {
			for _, c := range e.Commands {
				if c.GetSubmitJob().GetNamespace() == "loud" {
					logged++
				}
			}
		})
		// flood submits repeatedly for a time, following the retry hints.
		flood := func(span time.Duration) (taken int) {
			for end := time.Now().Add(span); time.Now().Before(end); {
				answers, _, err := w.eng.Submit(context.Background(), jobsOf(t, "loud", 10))
				if err != nil {
					t.Fatal(err)
				}
				wait := int64(1)
				for _, a := range answers {
					if a.Refusal == nil {
						taken++
					} else if wait = a.Refusal.RetryAfterMS; a.Refusal.Code != fsm.CodeOverloaded || wait <= 0 {
						t.Fatalf("%+v", a.Refusal)
					}
				}
				time.Sleep(time.Duration(wait) * time.Millisecond)
			}
			return taken
		}
		if taken := flood(10 * time.Second); taken < 210 || taken > 220 { // one burst, and 20 a second
			t.Errorf("%d were taken in 10 s", taken)
		} else if logged > taken+taken/5 {
			t.Errorf("%d went into the log, for %d that were taken", logged, taken)
		}
		w.submit(jobsOf(t, "calm", 100)...)
		bound(1000)
		w.submit(jobsOf(t, "loud", 500)...) // at once: the gate was for the old rate
	})
}

// A retry of a call whose answer was lost must not be rejected for a day while its job runs.
func TestGates_WhatWasSubmittedBeforeIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		if _, err := w.eng.SetNamespace(w.ctx(), &fsmpb.SetNamespace{Name: "loud", Rate: &fsmpb.Rate{N: 2, PeriodMs: 24 * 3600 * 1000}}); err != nil {
			t.Fatal(err)
		}
		all := jobsOf(t, "loud", 3)
		all[1].Key = "order 17"
		again := jobsOf(t, "loud", 1)[0] // by another process
		again.Key = all[1].Key
		submit := func(jobs ...*fsmpb.SubmitJob) []fsm.Answer {
			answers, _, err := w.eng.Submit(context.Background(), jobs)
			if err != nil {
				t.Fatal(err)
			}
			return answers
		}
		for _, jobs := range [][]*fsmpb.SubmitJob{all, {all[0], all[2], again}} {
			answers := submit(jobs...)
			for i, j := range jobs {
				if refused := answers[i].Refusal != nil; refused != (j == all[2]) {
					t.Errorf("job %d of %d: %+v", i, len(jobs), answers[i])
				}
			}
		}
		if a := submit(again)[0]; !a.Existing || string(a.Job[:]) != string(all[1].Job) {
			t.Errorf("%+v", a)
		}
	})
}

func TestGates_OnlyWhatTheStateCountsTakesAPlace(t *testing.T) {
	one := jobsOf(t, "loud", 1)
	refusal := func(r fsm.Refusal) []fsm.Answer { return []fsm.Answer{{Refusal: &r}} }
	full := refusal(fsm.Refusal{Code: fsm.CodeOverloaded, RetryAfterMS: 1000, Rate: 24, PeriodMS: 24 * 3600 * 1000})

	g := newAdmission()
	pass := func(at time.Duration) bool {
		answers, _ := g.refusals(one, at)
		return answers == nil
	}
	g.learn(one, full, 0, 0)
	if pass(time.Millisecond) || !pass(1001*time.Millisecond) || pass(2*time.Second) {
		t.Fatal("the gate does not count")
	}
	if g.learn(one, refusal(fsm.Refusal{Code: fsm.CodeInvalid}), 0, 2*time.Second); !pass(2 * time.Second) {
		t.Error("what the state did not take has a place, and the next one waits for an hour")
	}
	if g.reset("loud"); !pass(2 * time.Second) {
		t.Error("the bound has changed")
	}
	if g.learn(one, full, 0, 2*time.Second); !pass(2 * time.Second) {
		t.Error("a refusal from before that closes the gate")
	}
	if g.learn(one, full, 1, 2*time.Second); pass(2 * time.Second) {
		t.Error("one from afterwards does not")
	}
	if !pass(2*time.Second+gateTime+1) || len(g.rates) > 0 {
		t.Errorf("%d gates are kept for ever", len(g.rates))
	}
}

// Submissions over a quota stay out of the log, and are accepted as soon as there is room.
func TestFull_WhatHasNoRoomStaysOutOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		if _, err := w.eng.SetBudget(w.ctx(), &fsmpb.Budget{Jobs: 5}); err != nil {
			t.Fatal(err)
		}
		logged := 0
		w.log.onPropose = decoded(func(e *fsmpb.Entry) {
			for _, c := range e.Commands {
				if c.GetSubmitJob() != nil {
					logged++
				}
			}
		})
		submit := func(jobs ...*fsmpb.SubmitJob) (taken int) {
			answers, _, err := w.eng.Submit(context.Background(), jobs)
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range answers {
				if a.Refusal == nil {
					taken++
				} else if a.Refusal.Code != fsm.CodeOverBudget || a.Refusal.RetryAfterMS <= 0 {
					t.Fatalf("%+v", a.Refusal)
				}
			}
			return taken
		}
		first := jobsOf(t, "loud", 5)
		submit(first...)
		for range 1000 { // a second
			if taken := submit(jobsOf(t, "loud", 10)...); taken > 0 {
				t.Fatalf("%d were taken without room", taken)
			}
			time.Sleep(time.Millisecond)
		}
		if logged > 100 {
			t.Errorf("%d went into the log, and none could be taken", logged)
		}
		if submit(first[0]) != 1 {
			t.Error("a repeat of what was taken is refused")
		}
		for _, j := range first {
			if _, _, err := w.eng.Cancel(context.Background(), fsm.JobID(j.Job), ""); err != nil {
				t.Fatal(err)
			}
		}
		freed := time.Now()
		for submit(jobsOf(t, "loud", 1)...) == 0 {
			time.Sleep(time.Millisecond)
		}
		if late := time.Since(freed); late > 2*quotaProbeEvery {
			t.Errorf("refused for %v after there was room", late)
		}
		if taken := submit(jobsOf(t, "loud", 10)...); taken != 4 {
			t.Errorf("%d were taken, and there was room for 4", taken)
		}
	})
}

// A retry of a pending submission is not rejected. Its caller would otherwise be told that there is
// no room for a job that runs.
func TestFull_ARepeatOfWhatIsOnItsWayIsNotRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		if _, err := w.eng.SetBudget(w.ctx(), &fsmpb.Budget{Jobs: 5}); err != nil {
			t.Fatal(err)
		}
		first := jobsOf(t, "loud", 1)
		first[0].Key = "order 17"
		w.log.hold()
		ctx, cancel := context.WithCancel(context.Background())
		left := make(chan error)
		go func() { _, _, err := w.eng.Submit(ctx, first); left <- err }()
		synctest.Wait()
		cancel()
		if err := <-left; !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		w.eng.admission.learn(first, []fsm.Answer{{Refusal: &fsm.Refusal{Code: fsm.CodeOverBudget}}}, 0, w.eng.mono()) // to another job like it
		repeat := make(chan []fsm.Answer)
		go func() { answers, _, _ := w.eng.Submit(context.Background(), first); repeat <- answers }()
		synctest.Wait()
		w.log.release()
		if answers := <-repeat; len(answers) != 1 || !answers[0].Existing {
			t.Errorf("%+v", answers)
		}
		if n := len(w.eng.admission.pending); n != 0 {
			t.Errorf("%d submissions are remembered for ever", n)
		}
	})
}
