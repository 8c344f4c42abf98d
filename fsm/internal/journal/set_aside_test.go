package journal_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// waitThenRead waits for the signal "go" about the job's input, and passes it to the task "t".
func waitThenRead(t *testing.T) *dag.Graph {
	return fsmtest.Build(t, "read", func(b *dag.Builder) {
		options := dag.Options{Subject: "/about", WithinMS: 3_600_000}
		signal := b.Signal("wait", dag.Step{Task: "go", Input: dag.Input(), Options: options})
		b.Output(b.Task("read", dag.Step{Task: "t", Input: signal}))
	})
}

func (b *bench) failInput() {
	b.T.Helper()
	c := fsmtest.Failure(b.take("t").Grant, "no number", true)
	c.GetFailTask().UndecodableInput = new("value")
	b.do(c)
}

func (b *bench) handBack() {
	b.T.Helper()
	f := b.take("f")
	f.count = 1
	b.do(f.write(&fsmpb.WriteJournal{Suspend: true, Await: []uint64{1}, UndecodableSignal: "no number"}))
}

func TestSetAside_ReturnsToItsSubject(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("a", waitThenRead(t), `{"about":7}`))
	for _, value := range []string{`"first"`, `"corrected"`} {
		b.do(fsmtest.Signal(record.JobID{}, "7", "k", value))
		b.failInput()
		b.wantWarnings(1)
	}
	b.do(fsmtest.OpenWorker("new", 10, "t"))
	if got := b.Input(b.take("t").Grant); !strings.Contains(got, "corrected") {
		t.Errorf("the new worker got %s, want the corrected signal", got)
	}
	b.wantWarnings(0)
	b.CheckColdReplica()
}

func TestSetAside_IsLimitedAndPurged(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"))
	b.receive()
	for i := range 102 {
		b.do(fsmtest.Signal(asker, "", "", fmt.Sprint(i)))
		b.handBack()
	}
	if got := b.wantWarnings(6)[5]; !strings.HasPrefix(got, "95 earlier") {
		t.Errorf("got the warning %q, want 100 signals in all", got)
	}
	b.do(fsmtest.Cancel(asker))
	b.do(fsmtest.Purge(asker))
	if n := b.Own("a") + b.Count(record.TagOffer); n != 0 {
		t.Errorf("%d keys are left\n%s", n, b.M.Dump())
	}
}

func TestSetAside_AndClosingLinksNeedAFinishedUpgrade(t *testing.T) {
	b := &bench{fsmtest.NewHarness(t), map[string][]txn.Grant{}}
	upgrade := func(version uint32) {
		b.do(&fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: version}}})
	}
	upgrade(meta.VersionSetAside - 1)
	b.do(fsmtest.OpenWorker("w", 10, "f", "t"), fsmtest.Submit("b", waitThenRead(t), `{"about":7}`))
	b.do(fsmtest.Signal(record.JobID{}, "7", "", "1"))
	b.failInput()
	if got := b.State("b"); got != record.JobFailure {
		t.Errorf("the job is %s, want FAILURE", got)
	}
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"), signalLink("old", "Pay?"))
	upgrade(meta.VersionLinksClose)
	b.do(signalLink("ann", "Pay?"), signalLink("bob", "Pay?"), fsmtest.UseLink(asker, "ann", 1))
	b.Refused(fsmtest.UseLink(asker, "bob", 1), refusal.CodeConflict)
	b.do(fsmtest.UseLink(asker, "old", 1))
}
