package journal_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

var (
	questionID = job.QuestionID{1}
	asker      = fsmtest.JobID("a")
)

func questionRecord() *fsmpb.JournalRecord {
	rec := recordOf(job.EntryQuestion, nil)
	rec.Question = questionID[:]
	rec.DelayMs = 10_000
	return rec
}

func linkTo(function record.TaskRef, entry uint64, secret string) *fsmpb.Command {
	c := fsmtest.Link(function.Job, secret, math.MaxInt64)
	c.GetCreateLink().Question = &fsmpb.QuestionRef{Step: function.Step, Entry: entry, Id: questionID[:]}
	return c
}

// signalLink creates a link for the signal "go".
func signalLink(secret, asks string) *fsmpb.Command {
	c := fsmtest.Link(asker, secret, math.MaxInt64)
	c.GetCreateLink().Asks = asks
	return c
}

func (b *bench) wantWarnings(n int) []string {
	b.T.Helper()
	v := b.M.View()
	defer v.Close()
	warnings, err := v.Warnings(asker)
	if err != nil || len(warnings) != n {
		b.T.Fatalf("the warnings are %q, %v; want %d", warnings, err, n)
	}
	return warnings
}

// receive lets the function wait for the signal "go".
func (b *bench) receive() {
	b.T.Helper()
	f := b.take("f")
	f.count = job.ReadJournal(b.M.Stored(), f.Task).Count
	w := records(recordOf(job.EntrySignal, nil))
	w.Records[0].Name = "go"
	w.Suspend = true
	w.Await = []uint64{f.count + 1}
	b.do(f.write(w))
}

func TestQuestion_RejectsWhatNamesNoOpenQuestion(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"))
	f := b.take("f")
	b.Refused(f.write(records(recordOf(job.EntryQuestion, nil))), refusal.CodeInvalid)
	b.do(f.write(records(questionRecord(), recordOf(job.EntryStep, nil))))
	zero := make([]byte, len(questionID))
	for _, q := range []*fsmpb.QuestionRef{
		{Entry: 0, Id: questionID[:]}, {Entry: 1, Id: zero}, {Entry: 2, Id: zero},
		{Entry: 1<<32 + 1, Id: questionID[:]}, {Step: 1, Entry: 1, Id: questionID[:]},
	} {
		c := linkTo(f.Task, 1, "s")
		c.GetCreateLink().Question = q
		b.Refused(c, refusal.CodeConflict)
		q.Id = nil
		b.Refused(c, refusal.CodeInvalid)
	}
	b.do(linkTo(f.Task, 1, "s"))
	b.Now += 10_000
	b.Refused(fsmtest.UseLink(asker, "s", 1), refusal.CodeConflict)
	b.Refused(linkTo(f.Task, 1, "late"), refusal.CodeConflict)
}

func TestQuestion_OnlyOpenLinksCountTowardTheLimit(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"))
	f := b.take("f")
	b.do(f.write(records(questionRecord(), questionRecord())))
	for i := range 100 {
		b.do(linkTo(f.Task, 1, fmt.Sprint(i)))
	}
	b.Refused(linkTo(f.Task, 2, "x"), refusal.CodeTooLarge)
	b.do(fsmtest.UseLink(asker, "0", 1))
	b.Existing(fsmtest.UseLink(asker, "0", 1), "a")
	b.Refused(fsmtest.UseLink(asker, "1", 1), refusal.CodeConflict)
	b.do(linkTo(f.Task, 2, "x"), linkTo(f.Task, 2, "y"))
	b.CheckColdReplica()
}

func TestQuestion_NeedsAFinishedUpgrade(t *testing.T) {
	b := &bench{fsmtest.NewHarness(t), map[string][]txn.Grant{}}
	upgrade := func(version uint32) {
		b.do(&fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: version}}})
	}
	upgrade(meta.VersionQuestions - 1)
	b.do(fsmtest.OpenWorker("w", 10, "f"), fsmtest.Submit("a", single(t, "f", true), "1"))
	b.do(signalLink("old", "Read?"), signalLink("new", "Drop?"), fsmtest.UseLink(asker, "old", 1))
	b.receive()
	b.wantWarnings(0)
	f := b.take("f")
	f.count = 1
	b.Refused(f.write(records(questionRecord())), refusal.CodeInvalid)
	upgrade(meta.VersionQuestions)
	b.do(f.write(records(questionRecord())))
}

func TestStaleAnswer_OfAGraphIsAWarning(t *testing.T) {
	twice := fsmtest.Build(t, "twice", func(b *dag.Builder) {
		first := b.Signal("first", dag.Step{Task: "go", Input: dag.Input()})
		ask := b.Task("ask", dag.Step{Task: "t", Input: first})
		b.Output(b.Signal("second", dag.Step{Task: "go", Input: ask}))
	})
	for next, want := range map[string]int{"Read logs?": 0, "Drop database?": 1} {
		b := newBench(t)
		b.do(fsmtest.Submit("a", twice, "1"))
		b.do(signalLink("ann", "Read logs?"), fsmtest.UseLink(asker, "ann", 1))
		b.do(signalLink("bob", "Read logs?"), fsmtest.UseLink(asker, "bob", 1))
		b.do(signalLink("next", next))
		b.wantWarnings(0)
		b.do(fsmtest.Complete(b.take("t").Grant, "1"))
		b.wantWarnings(want)
		b.do(fsmtest.Purge(asker))
		b.do(fsmtest.Submit("a", twice, "1"))
		b.wantWarnings(0)
	}
}

func TestStaleAnswer_ThatARewindReturnsIsAWarning(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"))
	b.do(signalLink("s", "Pay 20?"), fsmtest.UseLink(asker, "s", 1))
	b.receive()
	for round := range 12 {
		b.wantWarnings(round)
		f := b.take("f")
		b.do(fsmtest.Failure(f.Grant, "declined", true))
		rewind := fsmtest.Retry(asker)
		journal := job.ReadJournal(b.M.Stored(), f.Task).ID
		rewind.GetRetryJob().From = &fsmpb.JournalCut{Step: "f", Journal: journal, Entry: 1}
		b.do(rewind)
		b.do(signalLink("s", "Pay 9,000?"))
		b.receive()
	}
	got := b.wantWarnings(11)
	if !strings.Contains(got[0], `signal go took the answer that "ann" gave`) || !strings.Contains(got[10], "2 more") {
		t.Errorf("the warnings are %q", got)
	}
	b.CheckColdReplica()
}
