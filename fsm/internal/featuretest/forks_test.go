package featuretest

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// replacement returns the submission of a fork that replaces the job forkFrom.
func (s *undoScenario) replacement(name, input string) *fsmpb.Command {
	c := s.fork(name, "", input, nil)
	o := new(fsmpb.JobOptions)
	if err := proto.Unmarshal(c.GetSubmitJob().Options, o); err != nil {
		s.t.Fatal(err)
	}
	o.ForkReplaces = true
	return fsmtest.With(c, o)
}

func TestFork_IsRecordedAndARetryAsksEvenWhenItIsGone(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", payout))
	fork := fsmtest.JobID("fork")
	s.do("pay(2)", s.fork("fork", "", "2", nil))
	if j := s.Job(jobA); !slices.Equal(j.Forks, []record.JobID{fork}) || !j.ReplacedBy.IsZero() {
		t.Errorf("the forks are %v, and the replacement is %v", j.Forks, j.ReplacedBy)
	}
	s.do("", fsmtest.Purge(fork))
	s.rejects(fsmtest.RetryAnswering(jobA, nil), "was forked as job "+fork.String())
	s.do("pay(1)", fsmtest.RetryAnswering(jobA, &fsmpb.Answers{Repeat: []string{"fork"}}))
}

func TestFork_ReplacesAJobOnce(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", payout))
	first, second := s.replacement("first", "2"), s.replacement("second", "3")
	s.do("pay(2)", first)
	s.do("", first) // its response was lost
	s.rejects(second, "was replaced by")
	s.rejectsInput("3", "was replaced by")
	s.rejects(retryWith(jobA, ""), "was replaced by")
	s.do("", redrive(&fsmpb.StartRedrive{}))
	s.do("", fsmtest.Purge(fsmtest.JobID("first")))
	s.rejects(retryWith(jobA, ""), "which has been deleted")
}

func TestFork_OfAChildLetsItsParentContinueOnlyWithItsResult(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", func(b *dag.Builder) {
		paid := b.Job("child", fsmtest.Build(t, "child", payout), dag.Step{Input: in})
		b.Output(b.Task("mail", plainStep(paid)))
	}))
	s.forkFrom = s.childOf(jobA, 0)
	s.do("pay(2)", s.replacement("fork", "2"))
	s.rejects(retryWith(jobA, ""), "--result")

	result := map[string][]byte{"child": []byte("2")}
	v := s.M.View()
	for from, results := range map[string]map[string][]byte{"": nil, "mail": result} {
		f, err := v.Fork(jobA, from, nil, results)
		if err != nil {
			t.Fatal(err)
		}
		if _, refused := v.AdmitFork(f, nil, false); (refused == nil) != (results != nil) {
			t.Errorf("a fork with the results %s is refused with %v", results, refused)
		}
	}
	v.Close()

	s.do("", fsmtest.Purge(s.forkFrom))
	s.rejects(retryWith(jobA, ""), "--result")
	s.forkFrom = jobA
	s.do("mail(2)", s.fork("rest", "mail", "", result))
}

func TestFork_DoesNotReplaceAJobThatWasRetriedMeanwhile(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", payout))
	late := s.replacement("late", "2")
	s.do("pay'(2)", retryWith(jobA, "2"))
	s.rejects(late, "only a failed or canceled job")
}

func TestFork_ThatPaidAndThenFailedKeepsTheWork(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)", "mail")
	s.do("pay(1)", s.submit("1", func(b *dag.Builder) {
		b.Output(b.Task("mail", plainStep(b.Task("pay", plainStep(in)))))
	}))
	s.do("pay(2) mail(pay1)", s.replacement("first", "2"))
	s.rejects(retryWith(jobA, ""), "retry it or fork it instead")
	s.rejects(s.replacement("second", "3"), "retry it or fork it instead")
	s.dies = nil
	s.do("mail(pay1)", redrive(&fsmpb.StartRedrive{}))
}

func TestFork_RetriesLeaveTheFamilyOfAReplacedJobAlone(t *testing.T) {
	for _, replaced := range []string{"parent", "deleted parent", "child"} {
		for _, topLevel := range []bool{false, true} {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("pay(1)")
			s.do("pay(1)", s.submit("1", func(b *dag.Builder) {
				b.Output(b.Job("child", fsmtest.Build(t, "child", payout), dag.Step{Input: in}))
			}))
			if replaced == "child" {
				s.forkFrom = s.childOf(jobA, 0)
			}
			s.do("pay(2)", s.replacement("fork", "2"))
			s.rejects(retryWith(jobA, ""), "was replaced by")
			s.rejects(retryWith(s.childOf(jobA, 0), ""), "was replaced by")
			if replaced == "deleted parent" {
				s.do("", fsmtest.Purge(jobA))
			}
			s.do("", redrive(&fsmpb.StartRedrive{TopLevel: topLevel}))
		}
	}
}
