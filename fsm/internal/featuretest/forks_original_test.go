package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func TestFork_ReplacesOnlyAFailedJobOfItsNamespace(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile *fsmpb.Command // between the preparation of the fork and its submission
		ran       string
		namespace string
		want      refusal.Code
	}{
		{name: "deleted", meanwhile: fsmtest.Purge(jobA), namespace: "default", want: refusal.CodeNotFound},
		{name: "in another namespace", namespace: "eu", want: refusal.CodeNotFound},
		{
			name: "running again", meanwhile: retryWith(jobA, "3"), ran: "pay'(3)", namespace: "default",
			want: refusal.CodeConflict,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("pay(1)")
			s.hangs = nameSet("pay'(3)")
			s.do("pay(1)", s.submit("1", payout))
			fork := s.replacement("fork", "2")
			fork.GetSubmitJob().Namespace = c.namespace
			if c.meanwhile != nil {
				s.do(c.ran, c.meanwhile)
			}
			s.Refused(fork, c.want)
		})
	}
}

func TestFork_IsRecordedOnlyInAnotherJobOfItsNamespace(t *testing.T) {
	for _, c := range []struct {
		name          string
		id, namespace string
		purge         bool // the original is deleted first
		want          int
	}{
		{name: "in the same namespace", id: "fork", namespace: "default", want: 1},
		{name: "in another namespace", id: "fork", namespace: "eu"},
		{name: "under the ID of its deleted original", id: "a", namespace: "default", purge: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("pay(1)")
			s.do("pay(1)", s.submit("1", payout))
			fork := s.fork(c.id, "", "2", nil)
			fork.GetSubmitJob().Namespace = c.namespace
			if c.purge {
				s.do("", fsmtest.Purge(jobA))
			}
			s.Created(fork)
			if got := s.Job(jobA).Forks; len(got) != c.want {
				t.Errorf("the forks are %v, want %d", got, c.want)
			}
		})
	}
}

func TestFork_OfAToleratedChildDoesNotBlockTheRetryOfItsParent(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)", "mail")
	s.do("pay(1) mail(0)", s.submit("1", func(b *dag.Builder) {
		b.Job("child", fsmtest.Build(t, "child", payout), settled(dag.Step{Input: in}))
		b.Output(b.Task("mail", plainStep(zero, "child")))
	}))
	s.forkFrom = s.childOf(jobA, 0)
	s.do("pay(2)", s.replacement("fork", "2"))
	s.do("mail(0)", retry)
}
