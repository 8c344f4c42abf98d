package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A failing job blocks its schedule while it has attempts left, which may be for days.
func TestSchedule_NamesTheJobThatHoldsItBack(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version2), fsmtest.OpenWorker("w", 1, "t"), fsmtest.Every(t, "s", 2000, nil))
	if s := h.Schedule("s"); s.Holding != nil {
		t.Errorf("before the first tick %+v holds it back", s.Holding)
	}
	h.Now += 2000
	r := h.Apply()
	job, made := r.Grants[0].Task.Job, h.Now
	h.Apply(fsmtest.Failure(r.Grants[0], "the mail server is away", false))
	h.Now = made + 2000
	h.Apply()
	s := h.Schedule("s")
	if w := s.Holding; w == nil || w.Job != job || w.SinceMS != made || w.State != record.TaskRetry || w.UntilMS <= h.Now ||
		!strings.Contains(w.Text, "the mail server is away") {
		t.Errorf("held back by %+v; want job %s of %d, in RETRY", w, job, made)
	}
	if k := s.Recent[0]; k.Outcome != schedules.TickSkipped || !strings.Contains(k.Reason, job.String()) || !k.Job.IsZero() {
		t.Errorf("the tick that was left out: %+v; want it to name job %s", k, job)
	}
	h.Apply(fsmtest.Every(t, "s", 2000, func(c *fsmpb.SetSchedule) { c.Overlap = fsmpb.Overlap_OVERLAP_ALLOW }))
	if s := h.Schedule("s"); s.Holding != nil {
		t.Errorf("ticks make their jobs beside others, and %+v holds them back", s.Holding)
	}
	h.Replay(2)
}

// When an entry's budget is spent, a job's first step is deferred to the next entry. The job
// already blocks its schedule.
func TestSchedule_HeldBackByAJobThatIsAboutToBegin(t *testing.T) {
	defer func(n int) { txn.EntryBudget = n }(txn.EntryBudget)
	txn.EntryBudget = 10
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	h.Apply(fsmtest.Every(t, "s", 2000, func(c *fsmpb.SetSchedule) {
		c.Graph, c.Input = dag.Encode(fsmtest.MapFold(t, 2, dag.Options{})), fsmtest.Inline("[1]")
	}))
	h.Now += 2000
	h.Apply()
	if w := h.Schedule("s").Holding; w == nil || w.State != record.TaskBlocked || w.Text == "" {
		t.Errorf("held back by %+v; want the job that has not begun", w)
	}
}
