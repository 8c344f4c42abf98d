package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// cart handles one signal per run, and continues while its handler returns true.
func cart(t *testing.T, more ...string) *dag.Graph {
	return graph(t, true, "put", await("go", more...), task("put", "@go"))
}

func TestBuffer_SurvivesFailureCancelAndRetry(t *testing.T) {
	for _, version := range []uint32{meta.Version4, meta.Version} {
		s := newSignalScenario(t, version)
		g := graph(t, false, "use", task("ask", input), await("go", after("ask")), task("use", "@go"))
		s.do(fsmtest.Submit("a", g, `0`), keyedSignal("k", send(jobA, "go", 1)), send(jobA, "go", 2))
		s.do(kernel.FinishUpgrade(meta.Version))
		s.do(fsmtest.Failure(s.next("0"), "broken", true))
		s.expect(jobA, record.JobFailure, 2)
		s.do(fsmtest.Retry(jobA))
		s.next("0")
		s.do(fsmtest.Cancel(jobA))
		s.expect(jobA, record.JobCanceled, 2)
		s.Reopen()
		s.do(fsmtest.Retry(jobA))
		s.Existing(keyedSignal("k", send(jobA, "go", 1)), "a")
		s.handle("0", "0")
		s.handle("1", "1")
		if next := s.expect(jobA, record.JobSuccess, 1); !next.IsZero() {
			t.Errorf("a job that is no entity was followed by %s", next)
		}
		s.do(fsmtest.Purge(jobA)) // the invariant check verifies that nothing is left
		s.Replay(3)
	}
}

func TestRetry_ReturnsTheSignalsOfStaleStepsInOrder(t *testing.T) {
	for name, c := range map[string]struct {
		version uint32
		subject bool
	}{"job": {meta.Version, false}, "subject": {meta.Version, true}, "taken before the upgrade": {meta.Version4, false}} {
		t.Run(name, func(t *testing.T) {
			s := newSignalScenario(t, c.version)
			about := `"options":{"subject":"/0"}`
			g := graph(t, false, "use", await("open"), task("book", "@open", undoOption), await("go1", about, after("book")), await("go2", about, after("go1")),
				task("use", `{"op":"object","fields":[{"name":"a","of":@go1},{"name":"b","of":@go2}]}`))
			s.do(fsmtest.Submit("a", g, `[7]`), send(jobA, "open", 0))
			for i := 1; i <= 3; i++ {
				if c.subject {
					s.do(sendAbout("7", "go", i))
				} else {
					s.do(send(jobA, "go", i))
				}
			}
			s.handle("0", "0")
			s.do(kernel.FinishUpgrade(meta.Version))
			for range 2 {
				s.do(fsmtest.Failure(s.next(`{"a":1,"b":2}`), "broken", true))
				s.wait(10)
				compensation := s.running[0]
				s.running = nil
				s.do(fsmtest.Complete(compensation, "null"))
				s.do(fsmtest.Retry(jobA))
				s.handle("0", "0") // "open" is kept, with its signal
			}
			s.handle(`{"a":1,"b":2}`, "0")
			s.expect(jobA, record.JobSuccess, map[bool]uint64{false: 1}[c.subject])
			s.Replay(3)
		})
	}
}

func TestBuffer_IsLimitedButNeverBlocksTheAwaitedSignal(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", graph(t, false, "go", await("open"), await("go", after("open"))), `0`))
	var many []*fsmpb.Command
	for i := range 1000 {
		many = append(many, send(jobA, "go", i))
	}
	s.do(many...)
	s.rejected(send(jobA, "go", 0), refusal.CodeTooLarge, "1000 buffered signals")
	s.do(send(jobA, "open", 0))
	s.expect(jobA, record.JobSuccess, 999)
	s.do(fsmtest.Purge(jobA))
}

func TestSubject_BufferedBeforeTheUpgradeIsDeliveredInOrder(t *testing.T) {
	s := newSignalScenario(t, meta.Version4)
	g := cart(t, `"options":{"subject":"/0"}`)
	s.do(sendAbout("7", "go", 1), sendAbout("7", "go", 2), sendAbout("9", "go", 9), fsmtest.Submit("b", g, `[8]`))
	s.do(kernel.FinishUpgrade(meta.Version))
	s.do(sendAbout("7", "go", 3), sendAbout("8", "go", 8))
	s.handle("8", "false")
	s.do(fsmtest.Submit("a", g, `[7]`))
	for i := 1; i <= 3; i++ {
		s.handle(fmt.Sprint(i), "true")
	}
	s.wait(8 * 24 * 3_600_000)
	s.do(fsmtest.Submit("c", g, `[9]`)) // that signal has expired
	s.next()
	s.Replay(3)
}

func TestSignal_GoesToTheStepThatHasWaitedLongest(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", graph(t, false, "use", task("ask", input), await("go1", after("ask")), await("go2"), task("use", "@go2", after("go1"))), `0`))
	s.handle("0", "0")
	s.do(send(jobA, "go", 1), send(jobA, "go", 2))
	s.next("1")
}

func TestEntity_LeftoverSignalsStartTheNextJob(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	g := graph(t, true, "put", await("go"), task("put", `{"op":"object","fields":[{"name":"in","of":{"op":"input"}},{"name":"v","of":@go}]}`))
	toKey := keyedSignal("k", send(record.JobID{}, "go", 3))
	toKey.GetSendSignal().Workflow, toKey.GetSendSignal().Unique = "w", "7"
	s.do(withSignal(fsmtest.Submit("a", g, `"a"`), "7", 1))
	s.do(withSignal(fsmtest.Submit("b", g, `"b"`), "7", 2), toKey)
	s.handle(`{"in":"a","v":1}`, "false")
	next := s.expect(jobA, record.JobSuccess, 0)
	s.expect(next, record.JobRunning, 1)
	if a := s.do(toKey).Answers[0]; !a.Existing {
		t.Errorf("a repeated signal reached the next job as a new one: %+v", a)
	}
	s.do(fsmtest.Purge(jobA))
	s.handle(`{"in":"b","v":2}`, "false")
	last := s.expect(next, record.JobSuccess, 0)
	s.handle(`{"in":"b","v":3}`, "false")
	if more := s.expect(last, record.JobSuccess, 0); !more.IsZero() {
		t.Errorf("job %s was started without a signal", more)
	}
	s.Replay(3)
}

func TestEntity_WithoutALoopPassesOnSignalsAndALargeInput(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	g := graph(t, false, "put", await("go"), task("put", `{"op":"pick","of":{"op":"input"},"at":"/0"}`, after("go")))
	upload, value := fsmtest.Upload("big", []byte(`[5,"`+strings.Repeat("x", job.MaxInline)+`"]`))
	large := fsmtest.Submit("b", g, "")
	large.GetSubmitJob().Input = value
	s.do(withSignal(fsmtest.Submit("a", g, `[4]`), "7", 1))
	s.do(append(upload, withSignal(large, "7", 2))...)
	s.handle("4", "0")
	next := s.expect(jobA, record.JobSuccess, 0)
	s.handle("5", "0")
	s.expect(next, record.JobSuccess, 0)
	s.Replay(3)
}

func TestEntity_ThatTakesNoSignalHasNoEndlessSuccessors(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	g := graph(t, false, "last", task("ask", input), await("go", `"when":[{"of":$ask,"is":[true]}]`), task("last", input, after("go")))
	s.do(withSignal(fsmtest.Submit("a", g, `0`), "7", 1), withSignal(fsmtest.Submit("b", g, `0`), "7", 2))
	s.handle("0", "false")
	s.handle("0", "0")
	next := s.expect(jobA, record.JobSuccess, 0)
	s.handle("0", "false")
	s.handle("0", "0")
	s.expect(next, record.JobSuccess, 2)
	s.next()
}

func TestSignal_ThatCreatesItsJobIsAcceptedEvenIfTheWaitIsSkipped(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	g := graph(t, false, "last", await("go", `"when":[{"of":`+input+`,"is":[1]}]`), task("last", input, after("go")))
	s.do(withSignal(fsmtest.Submit("a", g, `0`), "7", 1))
	s.handle("0", "0")
	s.expect(jobA, record.JobSuccess, 1)
}

func TestEntity_ThatFailsKeepsItsSignalsForTheRetry(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(withSignal(fsmtest.Submit("a", cart(t), `0`), "7", 1), withSignal(fsmtest.Submit("b", cart(t), `0`), "7", 2))
	s.do(fsmtest.Failure(s.next("1"), "broken", true))
	s.expect(jobA, record.JobFailure, 1)
	s.do(fsmtest.Retry(jobA))
	s.handle("1", "true")
	s.handle("2", "false")
	s.expect(jobA, record.JobSuccess, 0)
}

func TestSignal_KeysOutliveAPurgedJob(t *testing.T) {
	g := graph(t, false, "go", await("go"))
	submit := func(id string) *fsmpb.Command {
		c := fsmtest.Submit(id, g, `0`)
		c.GetSubmitJob().Key = "order-7"
		return withSignal(c, "", 1)
	}
	for _, version := range []uint32{meta.Version4, meta.Version} {
		s := newSignalScenario(t, version)
		s.do(submit("a"), fsmtest.Purge(jobA))
		s.rejected(submit("b"), refusal.CodeConflict, "was purged")
	}

	// Another job reuses the id.
	s := newSignalScenario(t, meta.Version)
	s.do(submit("a"), fsmtest.Purge(jobA))
	s.wait(1)
	s.do(fsmtest.Submit("a", g, `1`))
	s.rejected(submit("b"), refusal.CodeConflict, "was purged")
	byKey := send(record.JobID{}, "go", 1)
	byKey.GetSendSignal().JobKey = "order-7"
	s.rejected(byKey, refusal.CodeNotFound, "order-7")
	s.do(keyedSignal("k", send(jobA, "go", 1)), fsmtest.Purge(jobA))
	s.wait(1)
	s.do(fsmtest.Submit("a", g, `2`), keyedSignal("k", send(jobA, "go", 1)))
	s.expect(jobA, record.JobSuccess, 0)
	s.Replay(3)
}

func TestSignal_ToAParentNamesTheChildThatWaits(t *testing.T) {
	nested := func(kind string, g *dag.Graph) *dag.Graph {
		return graph(t, false, "child", step(kind, "child", "w", input, []string{`"graph":` + string(dag.Encode(g))}))
	}
	leaf := graph(t, false, "go", await("go"))
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", nested("job", nested("job", leaf)), `0`), fsmtest.Submit("b", nested("jobs", leaf), `[1]`))
	s.rejected(send(fsmtest.JobID("b"), "go", 1), refusal.CodeConflict, "--part-of "+fsmtest.JobID("b").String())
	_, hint, _ := strings.Cut(s.Apply(send(jobA, "go", 1)).Answers[0].Refusal.Message, "its child job ")
	id, err := record.ParseJobID(hint[:min(len(hint), 26)])
	if err != nil {
		t.Fatalf("hint %q: %v", hint, err)
	}
	s.do(send(id, "go", 1))
	s.expect(jobA, record.JobSuccess, 0)
}
