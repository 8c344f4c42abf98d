package featuretest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// retaining returns a machine whose queue retains one canceled job, and in which n were just
// canceled.
func retaining(t *testing.T, n int) *fsmtest.Load {
	l := fsmtest.NewLoad(t)
	l.M.Opts.CheckInvariants = true
	l.Do(fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Canceled: &fsmpb.Retention{Count: 1}}))
	for i := range n {
		id := fmt.Sprint("job ", i)
		l.Do(fsmtest.Submit(id, fsmtest.Chain(t, 1), "1"))
		l.Do(fsmtest.Cancel(fsmtest.JobID(id)))
	}
	return l
}

// Submitting a job and asking for its result are two calls, between which other jobs may end. The
// grace period keeps the job until then.
func TestRetention_WhoAsksAMomentLaterHasTheEnd(t *testing.T) {
	testrun.Slow(t)
	l := retaining(t, 200)
	l.Wait(dispatch.GraceMS - 1)
	if n := l.Ended(); n != 200 {
		t.Errorf("within the grace the queue has %d of 200 jobs", n)
	}
	l.Wait(2)
	if n := l.Ended(); n != 1 {
		t.Errorf("after it there are %d, and the bound is 1", n)
	}
	l.Wait(dispatch.GraceMS)
	l.Do(fsmtest.Submit("late", fsmtest.Chain(t, 1), "1"))
	l.Do(fsmtest.Cancel(fsmtest.JobID("late")))
	l.Wait(1)
	if n := l.Ended(); n != 1 {
		t.Errorf("an old job stays beside a new one: there are %d", n)
	}
	l.Replay(7)
}

// Even within the grace period, a queue keeps at most dispatch.GraceJobs jobs beyond its limit.
func TestRetention_TheGraceIsBounded(t *testing.T) {
	defer func(was uint64) { dispatch.GraceJobs = was }(dispatch.GraceJobs)
	dispatch.GraceJobs = 20
	l := retaining(t, 50)
	l.Wait(1)
	if n := l.Ended(); n != 21 {
		t.Errorf("there are %d jobs; the bound is 1, and 20 are spared", n)
	}
	l.Wait(dispatch.GraceMS)
	if n := l.Ended(); n != 1 {
		t.Errorf("after the grace there are %d", n)
	}
	l.Replay(7)
}
