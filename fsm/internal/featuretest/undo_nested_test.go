package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// machine is a child workflow whose first step needs no compensation.
func machine(t *testing.T) *dag.Graph {
	return fsmtest.Build(t, "machine", func(b *dag.Builder) {
		b.Output(b.Task("boot", plainStep(b.Task("vm", sagaStep(b.Task("name", plainStep(in)))))))
	})
}

// provision has the steps net, child and dns.
func provision(t *testing.T, childInput dag.Expr, o dag.Options) func(*dag.Builder) {
	return func(b *dag.Builder) {
		b.Task("net", sagaStep(zero))
		b.Output(b.Task("dns", plainStep(b.Job("child", machine(t), dag.Step{Input: childInput, Options: o}))))
	}
}

func TestNested_AChildThatSucceededIsCompensatedAndReopened(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("dns")
	s.do("net(0) name(0) vm(name1) boot(vm1) dns(boot1) -vm(vm1) -net(net1)", s.submit("0", provision(t, zero, dag.Options{})))
	s.is(jobA, "FAILURE UNDONE")
	s.is(s.childOf(jobA, 1), "SUCCESS UNDONE")
	s.dies = nil
	s.do("net'(0) vm'(name1) boot'(vm2) dns'(boot2)", retry)
	s.is(jobA, "SUCCESS dns1")
}

func TestNested_AChildAfterACompensatedStepIsReplaced(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("boot")
	s.do("net(0) name(net1) vm(name1) boot(vm1) -vm(vm1) -net(net1)", s.submit("0", provision(t, dag.Result("net"), dag.Options{})))
	old := s.childOf(jobA, 1)
	s.rejects(fsmtest.Retry(old), "has compensated the steps before it")
	s.dies = nil
	s.do("net'(0) name(net2) vm(name2) boot(vm2) dns(boot1)", retry)
	s.rejects(fsmtest.Retry(old), "no longer part of job")
}

func TestNested_TheParentWaitsForTheCompensationOfAFailedChild(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies, s.hangs = nameSet("boot"), nameSet("-vm(vm1)")
	s.do("net(0) name(net1) vm(name1) boot(vm1) -vm(vm1)", s.submit("0", provision(t, dag.Result("net"), dag.Options{})))
	s.is(jobA, "FAILURE UNDOING")
	s.rejects(retry, "is being compensated")
	s.do("-net(net1)", fsmtest.Complete(s.hanging[0], "null"))
	s.is(jobA, "FAILURE UNDONE")
}

func TestNested_AStuckChildBlocksItsParentUntilItIsRetried(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("dns", "-vm(vm1)")
	s.do("net(0) name(net1) vm(name1) boot(vm1) dns(boot1) -vm(vm1)", s.submit("0", provision(t, dag.Result("net"), dag.Options{})))
	s.is(jobA, "FAILURE STUCK")
	s.dies = nil
	s.do("-vm(vm1) -net(net1)", fsmtest.Retry(s.Job(jobA).Undo.By))
	s.is(jobA, "FAILURE UNDONE")
}

func TestNested_AChildThatCannotBeCompensatedIsReportedOnce(t *testing.T) {
	s := newUndoScenario(t, meta.Version4) // version 4 lets a child be purged before its parent
	s.hangs = nameSet("dns")
	s.do("net(0) name(net1) vm(name1) boot(vm1) dns(boot1)", s.submit("0", provision(t, dag.Result("net"), dag.Options{})))
	s.do("", fsmtest.Purge(s.childOf(jobA, 1)), kernel.FinishUpgrade(meta.Version), fsmtest.Cancel(jobA))
	s.is(jobA, "CANCELED STUCK")
	by := s.Job(jobA).Undo.By
	if message := s.Job(by).Error.Err.Message; !strings.Contains(message, "was purged before it was compensated") {
		t.Errorf("the compensation job failed with %q", message)
	}
	s.do("-net(net1)", fsmtest.Retry(by))
}

func TestNested_ADetachedChildIsNotCompensated(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("dns")
	s.do("net(0) name(net1) vm(name1) boot(vm1) dns(boot1) -net(net1)", s.submit("0", provision(t, dag.Result("net"), dag.Options{Detached: true})))
}

func TestNested_TheChildrenOfAListAreCompensatedAtEveryDepth(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	leaf := fsmtest.Build(t, "leaf", func(b *dag.Builder) { b.Output(b.Task("vm", sagaStep(in))) })
	middle := fsmtest.Build(t, "middle", func(b *dag.Builder) { b.Output(b.Job("leaf", leaf, dag.Step{Input: in})) })
	s.dies = nameSet("vm(c)")
	s.do("vm(a) vm(b) vm(c) -vm(vm2) -vm(vm1)", s.submit(`["a","b","c"]`, func(b *dag.Builder) {
		b.Output(b.Jobs("all", middle, oneByOne(dag.Step{Input: in})))
	}))
	s.is(jobA, "FAILURE UNDONE")
	s.dies = nil
	s.do("vm'(a) vm'(b) vm(c)", retry)
	s.is(jobA, "SUCCESS [vm3,vm4,vm5]")
}

func TestNested_CompensationWaitsForTheWorkerOfACanceledChild(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	child := fsmtest.Build(t, "child", func(b *dag.Builder) { b.Output(b.Task("use", plainStep(in))) })
	s.hangs = nameSet("use")
	s.do("net(0) use(net1)", s.submit("0", func(b *dag.Builder) {
		b.Output(b.Job("child", child, dag.Step{Input: b.Task("net", sagaStep(in))}))
	}))
	using := s.hanging[0]
	s.hanging = nil // it ignores the cancellation
	s.do("", fsmtest.Cancel(jobA))
	s.do("-net(net1)", fsmtest.Complete(using, "null"))
}

// booking races a branch of two steps against one, and then waits for a minute.
func booking(o dag.Options) func(*dag.Builder) {
	return func(b *dag.Builder) {
		slow := b.Task("pay", plainStep(b.Task("reserve", sagaStep(in))))
		first := b.Some("r", []dag.Expr{slow, b.Task("other", delayed(plainStep(in), 200))}, o)
		b.Output(b.Task("confirm", delayed(plainStep(dag.Pick(first, "/values/0")), 60_000)))
	}
}

func TestRace_TheLosingBranchIsCompensatedWhileTheJobContinues(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.hangs = nameSet("pay")
	s.do("reserve(0) pay(reserve1) other(0) -reserve(reserve1)", s.submit("0", booking(dag.Options{})))
	s.is(jobA, "RUNNING")
	s.Now += 60_000
	s.dies = nameSet("confirm")
	s.do("confirm(other1)") // the loser is not compensated a second time
	s.dies = nil
	s.do("confirm(other1)", retry)
	s.is(jobA, "SUCCESS confirm1")
}

func TestRace_WithLetRunNothingIsCompensated(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay")
	s.do("reserve(0) pay(reserve1) other(0)", s.submit("0", booking(dag.Options{LetRun: true})))
	s.Now += 60_000
	s.do("confirm(other1)")
	s.is(jobA, "SUCCESS confirm1")
}

func TestRace_TheJobSucceedsOnlyAfterItsLosersAreCompensated(t *testing.T) {
	for want, report := range map[string]func(txn.Grant) *fsmpb.Command{
		"SUCCESS confirm1": func(g txn.Grant) *fsmpb.Command { return fsmtest.Complete(g, "null") },
		"SUCCESS STUCK":    func(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "no", true) },
	} {
		s := newUndoScenario(t, meta.Version)
		s.hangs = nameSet("pay", "-reserve(reserve1)")
		s.do("reserve(0) pay(reserve1) other(0) -reserve(reserve1)", s.submit("0", booking(dag.Options{})))
		s.Now += 60_000
		s.do("confirm(other1)")
		s.is(jobA, "RUNNING UNDOING")
		s.do("", report(s.hanging[0]))
		s.is(jobA, want)
	}
}

func lockedSaga(b *dag.Builder) {
	lock := b.Task("lock", plainStep(in))
	b.Task("unlock", finally(plainStep(lock)))
	b.Output(b.Task("ship", plainStep(b.Task("charge", sagaStep(lock)))))
}

func TestFinally_RunsLastWhateverTheOutcome(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("lock")
	s.do("lock(0)", s.submit("0", lockedSaga)) // there is nothing to unlock
	s.dies = nameSet("ship")
	s.do("lock(0) charge(lock1) ship(charge1) -charge(charge1) unlock(lock1)", retry)
	s.dies, s.hangs = nil, nameSet("ship")
	s.do("charge'(lock1) ship'(charge2)", retry)
	s.do("-charge(charge2) unlock(lock1)", fsmtest.Cancel(jobA))
	s.hangs = nil
	s.do("charge''(lock1) ship''(charge3) unlock''(lock1)", retry)
	s.is(jobA, "SUCCESS ship2")
}

func TestFinally_ThatDiesFailsTheJobAndIsNotRepeated(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("unlock")
	s.do("lock(0) charge(lock1) ship(charge1) unlock(lock1) -charge(charge1)", s.submit("0", lockedSaga))
	s.is(jobA, "FAILURE UNDONE")
}

func TestFinally_IsRepeatedAfterACancellationUnlessAtMostOnce(t *testing.T) {
	for once, want := range map[bool]string{false: "notify(0)", true: ""} {
		s := newUndoScenario(t, meta.Version)
		s.hangs = nameSet("notify")
		s.do("work(0) notify(0)", s.submit("0", func(b *dag.Builder) {
			step := finally(plainStep(in))
			step.Options.AtMostOnce = once
			b.Task("notify", step)
			b.Output(b.Task("work", plainStep(in)))
		}))
		s.hangs = nil
		s.do(want, fsmtest.Cancel(jobA))
	}
}

func TestCompensate_CannotBeSubmitted(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.rejects(s.submit(`["`+record.JobID{1}.String()+`"]`, func(b *dag.Builder) {
		b.Output(b.Compensate("other", dag.Step{Task: "other", Input: in}))
	}), "reserved for compensation jobs")
}

func TestNested_AChildThatVersion4LeftIsCompensatedWhenARetryReplacesIt(t *testing.T) {
	s := newUndoScenario(t, meta.Version4)
	s.dies = nameSet("dns")
	s.do("net(0) name(net1) vm(name1) boot(vm1) dns(boot1) -net(net1)", s.submit("0", provision(t, dag.Result("net"), dag.Options{})))
	s.dies = nil
	s.do("-vm(vm1) net'(0) name(net2) vm(name2) boot(vm2) dns'(boot2)", kernel.FinishUpgrade(meta.Version), retry)
}
