package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func chargeGraph(t *testing.T, o dag.Options) *dag.Graph {
	b := dag.NewBuilder("pay")
	b.Output(b.Task("charge", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}, Options: o}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// wantPreview checks whether a dry run says that a cancellation would compensate a job.
func (s *undoScenario) wantPreview(id record.JobID, want bool) {
	s.t.Helper()
	v := s.M.View()
	defer v.Close()
	if got, err := v.Summarizer().Test(id, fsm.Candidate.HasEffects); got != want || err != nil {
		s.t.Errorf("HasEffects is %v, %v; want %v", got, err, want)
	}
}

func TestUncertain_PreviewBeforeTheUpgradeIncludesARunningTask(t *testing.T) {
	s := newUndoScenario(t, meta.Version8)
	s.Apply(fsmtest.Submit("a", chargeGraph(t, dag.Options{}), "1"))
	s.wantPreview(jobA, true)
}

func TestUncertain_UpgradeCoversABackoffAndLeavesEndedJobsAlone(t *testing.T) {
	s := newUndoScenario(t, meta.Version8)
	jobB := fsmtest.JobID("B")
	for _, name := range []string{"a", "B"} {
		r := s.Apply(fsmtest.Submit(name, chargeGraph(t, dag.Options{}), "1"))
		s.Apply(fsmtest.Failure(r.Grants[0], "connection reset", false))
	}
	s.wantPreview(jobA, false)
	s.do("", fsmtest.Cancel(jobA))
	s.do("", kernel.FinishUpgrade(meta.Version9))
	s.wantPreview(jobB, true)
	s.do("-charge()", fsmtest.Cancel(jobB))
	s.is(jobA, "CANCELED")
	s.is(jobB, "CANCELED UNDONE")
}

func TestUncertain_OptionWaitsForTheUpgrade(t *testing.T) {
	options := dag.Options{UndoUncertain: true, Settled: true, Retry: dag.Retry{MaxAttempts: 1}}
	s := newUndoScenario(t, meta.Version8)
	if s.Apply(fsmtest.Submit("a", chargeGraph(t, options), "1")).Answers[0].Refusal == nil {
		t.Fatal("cluster version 8 has accepted the option")
	}
	err := dag.Version8Error(dag.Encode(chargeGraph(t, options)))
	if err == nil || !strings.Contains(err.Error(), `unknown field "undo_uncertain"`) {
		t.Errorf("a plan with the option would store %v, unlike in release 0.6", err)
	}
	s.do("", kernel.FinishUpgrade(meta.Version9))
	r := s.Apply(fsmtest.Submit("a", chargeGraph(t, options), "1"))
	s.do("-charge()", fsmtest.Failure(r.Grants[0], "connection reset", false))
	if j := s.Job(jobA); j.State != record.JobSuccess || j.Undo != nil {
		t.Errorf("the job is %s with the compensation %+v", j.State, j.Undo)
	}
}
