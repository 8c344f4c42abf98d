package featuretest

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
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

func (s *undoScenario) retryWarns(id record.JobID, want string) {
	s.t.Helper()
	v := s.M.View()
	defer v.Close()
	if note, err := v.RetryNote(id); err != nil || !strings.Contains(note, want) {
		s.t.Errorf("the warning is %q, %v; want %q", note, err, want)
	}
}

func TestFork_IsRecordedAndARetryWarnsEvenWhenItIsGone(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", payout))
	fork := fsmtest.JobID("fork")
	s.do("pay(2)", s.fork("fork", "", "2", nil))
	if j := s.Job(jobA); !slices.Equal(j.Forks, []record.JobID{fork}) || !j.ReplacedBy.IsZero() {
		t.Errorf("the forks are %v, and the replacement is %v", j.Forks, j.ReplacedBy)
	}
	s.retryWarns(jobA, fork.String()+" (SUCCESS)")
	s.do("", fsmtest.Purge(fork))
	s.retryWarns(jobA, "may have succeeded")
	s.do("pay(1)", redrive(&fsmpb.StartRedrive{})) // without the mark, a redrive selects what it always has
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
	s.forkFrom = jobA
	s.do("mail(2)", s.fork("rest", "mail", "", map[string][]byte{"child": []byte("2")}))
}

func TestFork_DoesNotReplaceAJobThatWasRetriedMeanwhile(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", payout))
	late := s.replacement("late", "2")
	s.do("pay'(2)", retryWith(jobA, "2"))
	s.rejects(late, "only a failed or canceled job")
}

func TestFork_OnlyTheLatestRepairStaysInTheDeadLetterQueue(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay")
	s.do("pay(1)", s.submit("1", payout))
	s.do("pay(2)", s.replacement("first", "2"))
	s.do("pay(3)", s.replacement("second", "3"))
	s.do("pay'(4)", retryWith(jobA, "4"))
	s.dies = nil
	s.do("pay'(4)", redrive(&fsmpb.StartRedrive{}))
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
