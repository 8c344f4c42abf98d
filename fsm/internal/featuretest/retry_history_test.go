package featuretest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A function whose failure an earlier run has caught says
// nothing about the step of the same name in the current run.
func TestRetryInput_IgnoresAFunctionThatAnEarlierRunHasCaught(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "loop", func(b *dag.Builder) {
		shipped := b.Task("ship", dag.Step{Task: "ship", Input: in})
		b.Output(b.Task("do", dag.Step{Task: "do", Input: shipped, Options: dag.Options{Durable: true, Settled: true}}))
		b.Again(dag.Again{Input: zero})
	}), "1"))
	d.finish("ship1")
	d.do(journalWrite(d.running["do1"], 0, compensationEntry(t)))
	d.fail("do1")
	d.finish("undo")
	d.wait(2000)
	d.fail("ship0")
	d.do(retryWith(jobA, "2"))
	d.wantRunning("ship2")
}

// A step that began below VersionRerun has no stored decision, so it can be skipped later although
// it has begun. A retry must keep that later decision.
func TestRetry_KeepsSkippingAStepThatBeganBeforeItWasSkipped(t *testing.T) {
	s := newUndoScenario(t, meta.VersionRerun-1)
	s.returns["hold"] = []string{"{}"}
	s.dies = nameSet("pay", "ship")
	s.do("hold(0) pay(0) -hold({})", s.submit("1", func(b *dag.Builder) {
		held := b.Task("hold", settled(sagaStep(zero)))
		pay := plainStep(zero)
		pay.When = []dag.Condition{{Of: dag.Pick(held, "/error/message"), Is: []dag.Raw{dag.Raw(`"no"`)}, Not: true}}
		b.Task("pay", pay)
		b.Output(b.Task("ship", plainStep(zero, "pay")))
	}))
	s.do("", fsmtest.PauseQ("default"), retry)
	s.do("", kernel.FinishUpgrade(meta.Version))
	s.dies = nameSet("hold", "ship") // a rejected hold is not compensated, so its result stays
	s.do("hold'(0) ship(0)", fsmtest.ResumeQ("default"))
	s.dies = nil
	s.do("ship(0)", retry)
}

// entryOverLimit applies commands in an entry that has reached its cost limit from the start.
func (d *driver) entryOverLimit(commands ...*fsmpb.Command) {
	d.T.Helper()
	limit := txn.EntryBudget
	defer func() { txn.EntryBudget = limit }()
	txn.EntryBudget = 0
	d.entry(commands...)
}

// When an entry has reached its cost limit, a failed job ends in the next entry. An item that
// finishes in between is not delivered to the failed fold, which would wait for it forever.
func TestRetry_RestartsAFoldThatHasMissedAnItem(t *testing.T) {
	// newDriver would replay the log, but the cost limit is not part of it.
	h := harnessWith(t, fsmtest.OpenWorker("w", 10, "do", "ship"))
	d := &driver{h, map[string]txn.Grant{}, map[string]record.JobID{}}
	d.do(fsmtest.Submit("a", fsmtest.Build(t, "sum", func(b *dag.Builder) {
		items := b.Map("do", dag.Step{Task: "do", Input: in})
		b.Output(b.Fold("ship", dag.Step{Task: "ship", Input: items, Options: dag.Options{FanIn: 2}}))
	}), "[1,2,3,4]"))
	d.finish("do1", "do2", "do3")
	d.entryOverLimit(fsmtest.Failure(d.take("ship[1,2]"), "no", true), fsmtest.Complete(d.take("do4"), "4"))
	d.wait(10)
	d.wantState(jobA, record.JobFailure)
	d.do(retry)
	d.wantRunning("ship[1,2] ship[3,4]")
}

// attemptEnds returns how the attempts of a step of job a have ended.
func attemptEnds(h *fsmtest.Harness, step string) (ends []string) {
	for line := range strings.Lines(h.AttemptText(jobA, 10)) {
		if strings.HasPrefix(line, step+"/") {
			ends = append(ends, strings.Fields(line)[2])
		}
	}
	return ends
}

func TestRetry_KeepsOnlyRealSuccessesInTheHistory(t *testing.T) {
	for _, c := range []struct {
		name string
		pay  dag.Step
		end  func(txn.Grant) *fsmpb.Command
		want job.AttemptEnd
	}{
		{
			name: "a success", pay: plainStep(zero, "hold"),
			end: func(g txn.Grant) *fsmpb.Command { return fsmtest.Complete(g, "1") }, want: job.EndSuccess,
		},
		{
			name: "an error that became the result", pay: settled(oneAttempt(plainStep(zero, "hold"))),
			end: lostResponse, want: job.EndError,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("ship")
			s.hangs = nameSet("pay")
			s.do("hold(0) pay(0)", s.submit("1", func(b *dag.Builder) {
				b.Task("hold", sagaStep(zero))
				b.Task("pay", c.pay)
				b.Output(b.Task("ship", plainStep(zero, "pay")))
			}))
			s.do("ship(0) -hold(hold1)", c.end(s.takeHanging()))
			s.do("", fsmtest.PauseQ("default"), retry)
			if diff := cmp.Diff([]string{c.want.String()}, attemptEnds(s.Harness, "pay")); diff != "" {
				t.Errorf("the attempts of pay (-want +got):\n%s", diff)
			}
		})
	}
}

func TestSetMap_DoesNotStartTheMapOfARetryThatWaitsForItsKey(t *testing.T) {
	d := newDriver(t, meta.Version)
	g := fsmtest.Build(t, "map", func(b *dag.Builder) {
		b.Output(b.Map("do", oneByOne(dag.Step{Task: "do", Input: in})))
	})
	key := &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_WAIT}
	d.do(fsmtest.Unique(fsmtest.Submit("a", g, "[1,2]"), key))
	d.fail("do1")
	d.do(fsmtest.Unique(fsmtest.Submit("b", g, "[3]"), key))
	d.do(retry)
	d.do(fsmtest.SetMap(jobA, "do", 2, -1))
	d.wantRunning("do3")
	d.finish("do3")
	d.wantRunning("do1 do2")
}
