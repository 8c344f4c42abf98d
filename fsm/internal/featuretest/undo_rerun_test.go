package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// order is the saga of the manual: charge, take each item, ship.
func order(b *dag.Builder) {
	b.Task("charge", sagaStep(zero))
	b.Output(b.Map("take", oneByOne(sagaStep(in, "charge"))))
	b.Task("ship", plainStep(zero, "take"))
}

func TestRetry_RunsACompensatedMapFromItsFirstItem(t *testing.T) {
	for name, upgradeLate := range map[string]bool{"at version 5": false, "compensated at version 4": true} {
		t.Run(name, func(t *testing.T) {
			version := uint32(meta.Version)
			if upgradeLate {
				version = meta.Version4
			}
			s := newUndoScenario(t, version)
			s.dies = nameSet("take(b)")
			s.do("charge(0) take(a) take(b) -take(take1) -charge(charge1)", s.submit(`["a","b","c"]`, order))
			s.dies = nil
			s.do("charge'(0) take'(a) take'(b) take'(c) ship(0)", kernel.FinishUpgrade(meta.Version), retry)
			s.is(jobA, "SUCCESS [take2,take3,take4]")
		})
	}
}

func invoiced(b *dag.Builder) {
	b.Output(b.Task("ship", plainStep(b.Task("invoice", plainStep(b.Task("charge", sagaStep(in)))))))
}

func TestRetry_StepsAfterACompensatedOneWaitForItsNewResult(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("ship")
	s.do("charge(0) invoice(charge1) ship(invoice1) -charge(charge1)", s.submit("0", invoiced))
	s.dies = nameSet("charge")
	s.do("charge'(0)", retry)
	s.dies = nil
	s.do("charge'(0) invoice'(charge2) ship'(invoice2)", retry)
	s.is(jobA, "SUCCESS ship1")
}

func TestFork_StepsAfterACompensatedOneWaitForItsNewResult(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("ship")
	s.do("charge(0) invoice(charge1) ship(invoice1) -charge(charge1)", s.submit("0", invoiced))
	s.dies = nil
	s.do("charge(0) invoice(charge2) ship(invoice2)", s.fork("b", "ship", "", nil))
	s.dies = nameSet("charge")
	s.do("charge(0)", s.fork("c", "ship", "", map[string][]byte{"invoice": []byte(`"given"`)}))
}

func TestRetry_AMapProcessesTheNewList(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.returns["list"] = []string{`["a","b","c","d"]`, `["x"]`}
	s.dies = nameSet("item(c)")
	s.do("list(0) item(a) item(b) item(c) -list([a,b,c,d])", s.submit("0", func(b *dag.Builder) {
		b.Output(b.Fold("sum", plainStep(b.Map("item", oneByOne(plainStep(b.Task("list", sagaStep(in))))))))
	}))
	s.do("list'(0) item'(x) sum'([item3])", retry)
	s.is(jobA, "SUCCESS sum1")
}

func TestRetry_AMapResumesAndItsToleratedItemsStayDead(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("item(a)", "item(c)", "other")
	s.do("item(a) other(0) item(b) item(c)", s.submit(`["a","b","c","d"]`, func(b *dag.Builder) {
		items := oneByOne(plainStep(in))
		items.Options.Tolerate = 1
		b.Output(raceOf(b, "r", b.Map("item", items), b.Task("other", plainStep(zero))))
	}))
	s.dies = nameSet("other")
	s.do("item(c) other(0) item(d)", retry)
	s.is(jobA, "SUCCESS [item1,item2,item3]")
}

func TestRetry_AMapThatARaceWentOnWithoutResumesItsFailedItem(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("item(b)", "other")
	s.do("item(a) item(b) other(0)", s.submit(`["a","b","c"]`, func(b *dag.Builder) {
		sum := b.Fold("sum", plainStep(b.Map("item", oneByOne(plainStep(in)))))
		b.Output(raceOf(b, "r", sum, b.Task("other", delayed(plainStep(zero), 200))))
	}))
	s.is(jobA, "FAILURE") // the fold does not wait for items that will never come
	s.dies = nameSet("other")
	s.do("item(b) other(0) item(c) sum([item1,item2,item3])", retry)
	s.is(jobA, "SUCCESS sum1")
}

func TestRetry_ADeadFoldAfterACompensatedStepRunsAgain(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("sum")
	s.do("lock(0) sum([1,2]) -lock(lock1)", s.submit("[1,2]", func(b *dag.Builder) {
		b.Task("lock", sagaStep(zero))
		b.Output(b.Fold("sum", plainStep(in, "lock")))
	}))
	s.dies = nil
	s.do("lock'(0) sum([1,2])", retry)
	s.is(jobA, "SUCCESS sum1")
}

func TestRetry_ARaceIsDecidedAgainWhenItsWinnerWasCompensated(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies, s.hangs = nameSet("confirm"), nameSet("b")
	s.do("a(0) b(0) confirm(a1) -b() -a(a1)", s.submit("0", func(b *dag.Builder) {
		b.Output(b.Task("confirm", plainStep(raceOf(b, "r", b.Task("a", sagaStep(in)), b.Task("b", sagaStep(in))))))
	}))
	s.dies, s.hangs = nil, nameSet("a")
	s.do("a'(0) b'(0) confirm'(b2) -a()", retry)
	s.is(jobA, "SUCCESS confirm1")
}

func TestRetry_ADelayKeepsItsOriginalDeadline(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.do("warn(0)", s.submit("0", func(b *dag.Builder) {
		b.Output(b.Task("erase", delayed(plainStep(b.Task("warn", plainStep(in))), 60_000)))
	}))
	s.do("", fsmtest.Cancel(jobA), retry)
	s.Now += 56_000
	s.do("")
	s.dies = nameSet("erase")
	s.do("erase(warn1)")
	s.dies = nil
	s.do("erase(warn1)", retry) // the delay has already elapsed
}

func TestRetry_KeepsAStartTimeInTheFuture(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	later := s.submit("0", func(b *dag.Builder) { b.Output(b.Task("a", plainStep(in))) })
	later.GetSubmitJob().NotBeforeMs = s.Now + 60_000
	s.do("", later, fsmtest.Cancel(jobA), retry)
	s.Now += 60_000
	s.do("a(0)")
}

func TestRetry_ASkippedStepBeforeADelayLeavesNoTimer(t *testing.T) {
	for _, version := range []uint32{meta.Version4, meta.Version} {
		s := newUndoScenario(t, version)
		s.do("", s.submit("false", func(b *dag.Builder) {
			b.Task("gift", when(plainStep(in), in, true))
			b.Output(b.Task("mail", delayed(plainStep(in, "gift"), 8_000)))
		}))
		if version == meta.Version4 {
			s.M.Opts.CheckInvariants = false // version 4 leaves a stale timer, which must not stop the node
			s.do("mail(false)", fsmtest.Cancel(jobA), retry)
			s.Now += 8_000
			s.do("")
		} else {
			s.do("", fsmtest.Cancel(jobA), retry)
			s.Now += 8_000
			s.do("mail(false)")
		}
		s.is(jobA, "SUCCESS mail1")
	}
}

// shipping chooses a branch by its input. Each branch has two steps.
func shipping(b *dag.Builder) {
	air := b.Task("fly", when(plainStep(b.Task("air", when(plainStep(in), in, true))), in, true))
	sea := b.Task("sail", when(plainStep(b.Task("sea", when(sagaStep(zero), in, false))), in, false))
	b.Output(b.Task("mail", plainStep(dag.First(air, sea))))
}

func TestChangeInput_ADecidedBranchStaysDecided(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.do("sea(0)", s.submit("false", func(b *dag.Builder) {
		air := b.Task("air", when(plainStep(in), in, true))
		sea := b.Task("sea", sagaStep(zero))
		b.Output(b.Task("mail", plainStep(dag.First(air, b.Task("sail", when(plainStep(b.Task("load", delayed(plainStep(sea), 5_000))), in, false))))))
	}))
	s.Now += 5_000
	s.dies = nameSet("mail")
	s.do("load(sea1) sail(load1) mail(sail1) -sea(sea1)", fsmtest.ChangeInput(jobA, "", "true"))
	s.dies = nil
	s.do("sea'(0)", retry)
	s.Now += 5_000
	s.do("load'(sea2) sail'(load2) mail'(sail2)")
}

func TestFork_ADecidedBranchStaysDecided(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.do("sea(0) sail(sea1) mail(sail1)", s.submit("false", shipping))
	s.do("mail(sail1)", s.fork("b", "mail", "true", nil))
	s.do("sail(sea1) mail(sail2)", s.fork("c", "sail", "true", nil))
	s.do("air(true) fly(air1) mail(fly1)", s.fork("d", "sea", "true", nil)) // nothing of the branch is kept

	v := s.M.View()
	defer v.Close()
	if _, err := v.Fork(jobA, "air", []byte("true"), nil); err == nil || !strings.Contains(err.Error(), "fork from sea") {
		t.Errorf("a fork that would run both branches: %v", err)
	}
}

func TestChangeInput_OfAForkKeepsTheResultsThatItTookOver(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.do("pay(old)", s.submit(`"old"`, func(b *dag.Builder) {
		both := dag.Object(dag.Field{Name: "in", Of: in}, dag.Field{Name: "paid", Of: b.Task("pay", plainStep(in))})
		b.Output(b.Task("join", delayed(plainStep(both), 5_000)))
	}))
	s.do("", fsmtest.Cancel(jobA))
	s.do("", s.fork("b", "join", "", nil), fsmtest.ChangeInput(fsmtest.JobID("b"), "", `"new"`))
	s.Now += 5_000
	s.do("join({in:new,paid:pay1})")
}

func TestChangeInput_IsRejectedForAListThatMayResume(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies, s.hangs = nameSet("item(b)"), nameSet("other")
	s.do("item(a) other(0) item(b)", s.submit(`["a","b"]`, func(b *dag.Builder) {
		b.Output(raceOf(b, "r", b.Map("item", oneByOne(plainStep(in))), b.Task("other", plainStep(zero))))
	}))
	s.rejects(fsmtest.ChangeInput(jobA, "", "[]"), "has processed a part of its list")
}

func TestRetry_KeepsWhatWasSetForAMapThatStartsClean(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("take(b)", "take'(b)")
	s.do("charge(0) take(a) take(b) -take(take1) -charge(charge1)", s.submit(`["a","b"]`, order))
	s.do("charge'(0) take'(a) take'(b) ship(0)", fsmtest.SetMap(jobA, "take", 1, 1), retry)
	s.is(jobA, "SUCCESS [take2]")
}

func TestFork_AGivenResultDoesNotReplaceTheStepsBeforeIt(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("charge")
	s.do("charge(0)", s.submit("0", invoiced))
	s.dies = nil
	s.do("charge(0) ship(given)", s.fork("b", "ship", "", map[string][]byte{"invoice": []byte(`"given"`)}))
}

func TestFork_OfAForkDoesNotRunTheOtherBranch(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.do("sea(0) sail(sea1) mail(sail1)", s.submit("false", shipping))
	s.do("mail(sail1)", s.fork("b", "mail", "", nil))
	s.forkFrom = fsmtest.JobID("b")
	s.do("mail(sail1)", s.fork("c", "", "true", nil))
}
