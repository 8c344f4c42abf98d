package featuretest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// selectLoop handles one "add" or "remove" per run, and continues while its last task returns true.
func selectLoop(t *testing.T, more ...string) *dag.Graph {
	return graph(t, true, "last", await("add", more...), await("remove", more...), task("onAdd", "@add"), task("onRemove", "@remove"),
		raceStep("first", "", "$onAdd", "$onRemove"), task("last", winner("first")))
}

func TestSelect_ConsumesOneSignalInOrderOfArrival(t *testing.T) {
	names := []string{"remove", "add", "add", "remove", "remove", "add"}
	about := `"options":{"subject":"/0"}`
	for name, c := range map[string]struct {
		graph             *dag.Graph
		handlers, subject bool
	}{
		"handlers": {graph: selectLoop(t), handlers: true},
		"subjects": {graph: selectLoop(t, about), handlers: true, subject: true},
		"plain":    {graph: graph(t, true, "last", await("add"), await("remove"), raceStep("first", "", "@add", "@remove"), task("last", winner("first")))},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSignalScenario(t, meta.Version)
			s.do(fsmtest.Submit("a", c.graph, `[7]`))
			for i, name := range names {
				if c.subject && i%3 != 1 {
					s.do(sendAbout("7", name, i))
				} else {
					s.do(send(jobA, name, i))
				}
			}
			for i := range names {
				if c.handlers {
					s.handle(fmt.Sprint(i), fmt.Sprint(i))
				}
				s.handle(fmt.Sprint(i), fmt.Sprint(i < len(names)-1))
			}
			s.expect(jobA, record.JobSuccess, 0)
			s.Replay(3)
		})
	}
}

func TestSelect_KeepsOrderWhenTheBudgetIsSpent(t *testing.T) {
	defer func(n int) { txn.EntryBudget = n }(txn.EntryBudget)
	for cost := 6; cost < 60; cost += 3 {
		txn.EntryBudget = cost
		s := newSignalScenario(t, meta.Version)
		s.do(fsmtest.Submit("a", graph(t, false, "last", task("ask", input), await("add", after("ask")), await("remove", after("ask")),
			raceStep("first", "", "@add", "@remove"), task("last", winner("first"))), `0`))
		s.do(send(jobA, "remove", 1))
		s.do(send(jobA, "add", 2))
		s.handle("0", "0")
		for range 8 {
			s.wait(1)
		}
		s.handle("1", "1")
		s.expect(jobA, record.JobSuccess, 1)
	}
}

func TestSelect_ClosedCasesNeitherListenNorTimeOut(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	g := graph(t, false, "first", await("yes", `"options":{"subject":"/0","within_ms":1000}`), await("no"),
		task("onYes", input, after("yes")), task("onNo", "@no"), raceStep("first", "", "$onYes", "$onNo"))
	other := fsmtest.JobID("b")
	s.do(fsmtest.Submit("a", g, `[7]`), fsmtest.Submit("b", graph(t, false, "yes", await("yes", `"options":{"subject":"/0"}`)), `[7]`))
	s.do(send(jobA, "no", 1))
	s.rejected(send(jobA, "yes", 2), refusal.CodeConflict, "any more")
	if a := s.do(sendAbout("7", "yes", 3)).Answers[0]; a.Job != other {
		t.Errorf("the signal went to %s, want the job that still listens", a.Job)
	}
	s.wait(2000)
	s.handle("1", "1")
	s.expect(jobA, record.JobSuccess, 0)
	s.Replay(3)
}

func TestSelect_FailedHandlerFailsTheJobAndKeepsItsSignal(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", selectLoop(t), `0`), send(jobA, "remove", 1), send(jobA, "add", 2))
	s.do(fsmtest.Failure(s.next("1"), "broken", true))
	s.expect(jobA, record.JobFailure, 1)
	s.do(fsmtest.Retry(jobA))
	for _, step := range [][2]string{{"1", "1"}, {"1", "true"}, {"2", "2"}, {"2", "false"}} {
		s.handle(step[0], step[1])
	}
	s.expect(jobA, record.JobSuccess, 0)
	s.Replay(3)
}

func threeCases(t *testing.T, options string) *dag.Graph {
	return graph(t, false, "some", task("ask", input), await("a", after("ask")), await("b", after("ask")), await("c", after("ask")),
		task("onA", "@a"), task("onB", "@b"), task("onC", "@c"), raceStep("some", options, "$onA", "$onB", "$onC"))
}

func TestSelect_SomeOfConsumesAsManyAsItNeeds(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", threeCases(t, `"need":2`), `0`), send(jobA, "c", 1), send(jobA, "b", 2), send(jobA, "a", 3))
	s.handle("0", "0")
	s.do(fsmtest.Complete(s.next("1", "2"), "1"))
	s.handle("2", "2")
	s.expect(jobA, record.JobSuccess, 1)

	// With one of the two chosen handlers dead, the third case cannot make up for it.
	b := fsmtest.JobID("b")
	s.do(fsmtest.Submit("b", threeCases(t, `"need":2`), `0`), send(b, "c", 1))
	s.handle("0", "0")
	s.do(fsmtest.Failure(s.next("1"), "broken", true))
	s.expect(b, record.JobFailure, 0)
}

func TestSelect_LetRunClosesNothing(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", threeCases(t, `"let_run":true`), `0`), send(jobA, "c", 1), send(jobA, "b", 2), send(jobA, "a", 3))
	s.handle("0", "0")
	s.do(fsmtest.Complete(s.next("1", "2", "3"), "1"))
	s.do(fsmtest.Complete(s.next("2", "3"), "2"))
	s.handle("3", "3")
	s.expect(jobA, record.JobSuccess, 0)
}

func TestSelect_OtherBranchesStillHearTheirSignal(t *testing.T) {
	for name, first := range map[string][]string{
		"two waits":    {await("go1"), await("go2", after("go1")), task("work", "@go2")},
		"task in lead": {task("ask", input), await("go", after("ask")), task("work", "@go")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSignalScenario(t, meta.Version)
			s.do(fsmtest.Submit("a", graph(t, false, "first", append(first, await("stop"), raceStep("first", "", "$work", "@stop"))...), `0`))
			if len(s.running) > 0 {
				s.handle("0", "0")
			}
			s.do(send(jobA, "go", 1), send(jobA, "stop", 2))
			s.expect(jobA, record.JobSuccess, 1)
			if got := s.Result(jobA); got != `{"values":[2],"of":[1]}` {
				t.Errorf("result %s", got)
			}
		})
	}
}

// timedLoop races a handler for "go" against a timer.
func timedLoop(t *testing.T) *dag.Graph {
	return graph(t, true, "last", await("go"), task("handle", "@go"), task("timer", input, `"options":{"delay_ms":1000}`),
		raceStep("first", "", "$handle", "$timer"), task("last", winner("first")))
}

func TestRace_InterruptedSignalIsDeliveredAgainFirst(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", timedLoop(t), `0`), send(jobA, "go", 1), send(jobA, "go", 2))
	s.next("1")
	s.wait(1000)
	s.handle("0", `"late"`)
	s.handle(`"late"`, "true")
	s.expect(jobA, record.JobRunning, 2) // the run consumed nothing, so the next one is not immediate
	s.wait(1)
	for _, step := range [][2]string{{"1", "1"}, {"1", "true"}, {"2", "2"}, {"2", "false"}} {
		s.handle(step[0], step[1])
	}
	s.expect(jobA, record.JobSuccess, 0)
	s.Replay(3)
}

func TestRace_SignalOfAFailedBranchIsNotDeliveredAgain(t *testing.T) {
	s := newSignalScenario(t, meta.Version)
	s.do(fsmtest.Submit("a", timedLoop(t), `0`), send(jobA, "go", 1), send(jobA, "go", 2))
	s.do(fsmtest.Failure(s.next("1"), "poison", true))
	s.wait(1000)
	s.handle("0", "0")
	s.handle("0", "true")
	s.next("2")
}

func TestSelect_UnderwayAtTheUpgradeLosesNothing(t *testing.T) {
	s := newSignalScenario(t, meta.Version4)
	s.do(fsmtest.Submit("a", selectLoop(t), `0`), send(jobA, "add", 1), send(jobA, "remove", 2), send(jobA, "add", 3), send(jobA, "remove", 4))
	s.do(kernel.FinishUpgrade(meta.Version))
	s.do(fsmtest.Complete(s.next("1", "2"), "1"))
	s.running = s.running[1:] // canceled
	s.handle("1", "true")
	s.wait(100)
	for i := 2; i <= 4; i++ {
		s.handle(fmt.Sprint(i), fmt.Sprint(i))
		s.handle(fmt.Sprint(i), fmt.Sprint(i < 4))
	}
	s.expect(jobA, record.JobSuccess, 0)
	s.Replay(3)
}
