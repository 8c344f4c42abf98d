package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// supervised submits a job with one attempt and a timeout, and delivers it to a supervised worker.
func supervised(t *testing.T, timeout time.Duration) (*world, *Stream, fsm.Grant) {
	t.Helper()
	w := newWorld(t, Config{})
	b := dag.NewBuilder("one")
	b.Output(b.Task("s", dag.Step{Task: "a", Input: dag.Input(), Options: dag.Options{TimeoutMS: timeout.Milliseconds(), Retry: dag.Retry{MaxAttempts: 1}}}))
	graph, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	open := openCommand(1, "a")
	open.TtlMs = 600_000
	s, _, err := w.eng.OpenStream(w.ctx(), Hello{Open: open, Polls: true})
	if err != nil {
		t.Fatal(err)
	}
	w.submit(job(dag.Encode(graph), "1"))
	g := s.Deliverable(nil, grants(t, s, 1))[0]
	s.Delivered(&g, true)
	return w, s, g
}

func TestSupervise_ATimeoutCountsHoweverTheWorkerAnswersIt(t *testing.T) {
	const timeout = 5 * time.Second
	result := func(t *testing.T, s *Stream, g fsm.Grant) {
		s.Supervise(g.Fence, EndsWithResult)
		report(t, s, "1", g)
	}
	release := func(t *testing.T, s *Stream, g fsm.Grant) {
		s.Supervise(g.Fence, EndsWithRelease)
		if err := s.Report(t.Context(), []*fsmpb.Command{releaseCommand(g.Session, g.Fence, g.Task)}, []fsm.Fence{g.Fence}); err != nil {
			t.Fatal(err)
		}
	}
	goodbye := func(t *testing.T, s *Stream, _ fsm.Grant) {
		s.SuperviseGoodbye()
		if err := s.Goodbye(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	poll := func(_ *testing.T, s *Stream, _ fsm.Grant) { s.Overdue() }
	for name, c := range map[string]struct {
		after  time.Duration
		answer func(*testing.T, *Stream, fsm.Grant)
		want   fsm.JobState
	}{
		"result within the grace period": {timeout + 9*time.Second, result, fsm.JobSuccess},
		"result after the grace period":  {timeout + 10*time.Second, result, fsm.JobFailure},
		"release before the timeout":     {timeout - time.Second, release, fsm.JobRunning},
		"release at the timeout":         {timeout - time.Millisecond, release, fsm.JobFailure},
		"goodbye before the timeout":     {timeout - time.Second, goodbye, fsm.JobRunning},
		"goodbye at the timeout":         {timeout, goodbye, fsm.JobFailure},
		"poll within the grace period":   {timeout + 9*time.Second, poll, fsm.JobRunning},
		"poll after the grace period":    {timeout + 10*time.Second, poll, fsm.JobFailure},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, s, g := supervised(t, timeout)
				time.Sleep(c.after)
				c.answer(t, s, g)
				synctest.Wait()
				if got := w.job(g.Task.Job).State; got != c.want {
					t.Errorf("the job is %v, want %v", got, c.want)
				}
			})
		})
	}
}

func TestSupervise_APollEndsOnceAtTheTimeoutAndOnceAfterTheGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, g := supervised(t, time.Second)
		if stop := s.Overdue(); len(stop) > 0 {
			t.Errorf("overdue at once: %v", stop)
		}
		for _, want := range []time.Duration{time.Second, 10 * time.Second} {
			if wait := s.UntilOverdue(time.Minute); wait != want {
				t.Fatalf("a poll waits for %v, want %v", wait, want)
			}
			time.Sleep(want)
			if stop := s.Overdue(); len(stop) != 1 || stop[0].Fence != g.Fence {
				t.Fatalf("overdue: %v", stop)
			}
		}
		if wait := s.UntilOverdue(time.Minute); wait != time.Minute {
			t.Errorf("after the attempt has failed, a poll waits for %v", wait)
		}
	})
}

func TestSupervise_ARedeliveryRestartsTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, g := supervised(t, 5*time.Second)
		time.Sleep(4 * time.Second)
		s.Delivered(&s.Deliverable(nil, []fsm.Grant{g})[0], true)
		time.Sleep(4 * time.Second)
		if stop := s.Overdue(); len(stop) > 0 {
			t.Errorf("overdue 4 s after its delivery: %v", stop)
		}
	})
}

func TestWithheld_DoesNotCountAsADelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, g := supervised(t, time.Hour)
		deliver := func() bool {
			ok := len(s.Deliverable(nil, []fsm.Grant{g})) == 1
			s.Delivered(&g, true)
			return ok
		}
		for range 2 * maxDeliveries {
			if !deliver() {
				t.Fatal("an attempt that was never delivered again has failed")
			}
			s.Withheld([]fsm.Fence{g.Fence, g.Fence})
		}
		deliveries := 1
		for ; deliver(); deliveries++ {
		}
		if deliveries != maxDeliveries {
			t.Errorf("%d deliveries", deliveries)
		}
	})
}
