package featuretest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// orderTest serves a started-first queue with one slot, and records the order of its tasks.
type orderTest struct {
	*fsmtest.Harness
	held []txn.Grant
}

func setOrder(queue string, startedFirst bool) *fsmpb.Command {
	return fsmtest.SetQ(&fsmpb.SetQueue{Queue: queue, StartedFirst: &startedFirst})
}

func newOrderTest(t *testing.T) *orderTest {
	o := &orderTest{Harness: fsmtest.NewHarness(t)}
	o.apply(kernel.FinishUpgrade(meta.Version))
	return o
}

// apply applies the commands, and then the work that they have left to the next entry.
func (o *orderTest) apply(cmds ...*fsmpb.Command) {
	o.T.Helper()
	o.held = append(o.held, o.Accepted(o.Apply(cmds...)).Grants...)
	o.Now += 2
	o.held = append(o.held, o.Apply().Grants...)
}

func orderWorker() *fsmpb.Command {
	return fsmtest.OpenWorker("w", 1, "a", "b", "c", "t", "x", "fail", "undo")
}

// run finishes up to n tasks, and returns for each its name and, if that is a number, its input.
func (o *orderTest) run(n int) (ran []string) {
	o.T.Helper()
	for len(o.held) > 0 && len(ran) < n {
		g := o.held[0]
		o.held = o.held[1:]
		input := o.Input(g)
		name := g.Kind
		if !strings.ContainsAny(input, "[{") {
			name += input
		}
		ran = append(ran, name)
		o.Now += 200
		if g.Kind == "fail" {
			o.apply(fsmtest.Failure(g, "no", false))
		} else {
			o.apply(fsmtest.Complete(g, input))
		}
	}
	return ran
}

// expect runs as many tasks as want names, and compares them with it.
func (o *orderTest) expect(want string) {
	o.T.Helper()
	if got := strings.Join(o.run(len(strings.Fields(want))), " "); got != want {
		o.T.Fatalf("ran %q, want %q", got, want)
	}
}

func chainOf(t *testing.T, tasks ...string) *dag.Graph {
	return fsmtest.Build(t, strings.Join(tasks, "-"), func(b *dag.Builder) {
		v := dag.Input()
		for i, task := range tasks {
			v = b.Task(fmt.Sprint("s", i), dag.Step{Task: task, Input: v})
		}
		b.Output(v)
	})
}

// backlogOf submits n jobs, whose names and inputs are their numbers.
func backlogOf(g *dag.Graph, n int) (cmds []*fsmpb.Command) {
	for i := 1; i <= n; i++ {
		cmds = append(cmds, fsmtest.Submit(fmt.Sprint(i), g, fmt.Sprint(i)))
	}
	return cmds
}

func TestStartedFirst_WhatKeepsItsPlace(t *testing.T) {
	in, afterA := dag.Input(), []string{"a"}
	list := dag.Const([]byte("[7,8]"))
	task := func(b *dag.Builder, name string, after ...string) {
		b.Task(name, dag.Step{Task: name, Input: in, After: after})
	}
	failing := func(b *dag.Builder, attempts uint32) {
		retry := dag.Retry{MaxAttempts: attempts, FirstMS: 1}
		b.Task("fail", dag.Step{Task: "fail", Input: in, After: afterA, Options: dag.Options{Retry: retry}})
	}
	// Each job begins with task a, and three single tasks wait behind it.
	for _, c := range []struct {
		name, want string
		rest       func(b *dag.Builder)
	}{
		{name: "parallel steps and a join", want: "a0 b0 c0 t0 x1", rest: func(b *dag.Builder) {
			task(b, "b", "a")
			task(b, "c", "a")
			task(b, "t", "b", "c")
		}},
		{name: "a map and its fold", want: "a0 b7 b8 c t0 x1", rest: func(b *dag.Builder) {
			b.Fold("f", dag.Step{Task: "c", Input: b.Map("m", dag.Step{Task: "b", Input: list, After: afterA})})
			task(b, "t", "f")
		}},
		{name: "a child", want: "a0 b0 c0 t0 x1", rest: func(b *dag.Builder) {
			b.Job("j", chainOf(t, "b", "c"), dag.Step{Input: in, After: afterA})
			task(b, "t", "j")
		}},
		// The children of a list start and are collected one entry later, when the slot is taken.
		{name: "the children of a list", want: "a0 x1 b7 c7 b8 c8 x2 t0 x3", rest: func(b *dag.Builder) {
			b.Jobs("j", chainOf(t, "b", "c"), dag.Step{Input: list, After: afterA})
			task(b, "t", "j")
		}},
		{name: "a finally step", want: "a0 b0 x1", rest: func(b *dag.Builder) {
			b.Task("b", dag.Step{Task: "b", Input: in, Finally: true})
		}},
		{name: "a compensation", want: "a0 fail0 undo x1", rest: func(b *dag.Builder) { failing(b, 1) }},
		{name: "not a backoff", want: "a0 fail0 x1 x2 x3 fail0", rest: func(b *dag.Builder) { failing(b, 2) }},
		{name: "not a delay", want: "a0 x1 x2 x3 b0", rest: func(b *dag.Builder) {
			b.Task("b", dag.Step{Task: "b", Input: in, After: afterA, Options: dag.Options{DelayMS: 1}})
		}},
		{name: "not a signal", want: "a0 x1 x2 x3 b0", rest: func(b *dag.Builder) {
			b.Signal("s", dag.Step{Task: "go", Input: in, After: afterA, Options: dag.Options{WithinMS: 1}})
			task(b, "b", "s")
		}},
		{name: "not continue-as-new", want: "a0 x1 x2 x3 a0", rest: func(b *dag.Builder) {
			b.Again(dag.Again{Input: in, When: []dag.Condition{{Of: in, Is: []dag.Raw{dag.Raw("0")}}}})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := newOrderTest(t)
			o.apply(fsmtest.Submit("j", fsmtest.Build(t, "w", func(b *dag.Builder) {
				b.Output(b.Task("a", dag.Step{Task: "a", Input: in, Undo: &dag.Undo{Task: "undo"}}))
				c.rest(b)
			}), "0"))
			o.apply(append(backlogOf(chainOf(t, "x"), 3), orderWorker())...)
			o.expect(c.want)
		})
	}
}

func TestStartedFirst_IsTheDefaultFromVersion12(t *testing.T) {
	o := &orderTest{Harness: fsmtest.NewHarness(t)}
	o.apply(kernel.FinishUpgrade(meta.Version11), setOrder("default", false))
	o.apply(append(backlogOf(chainOf(t, "a", "b"), 4), orderWorker())...)
	o.expect("a1")
	o.apply(kernel.FinishUpgrade(meta.Version12))
	o.expect("a2 b2")
	o.apply(setOrder("default", false), kernel.FinishUpgrade(meta.Version12))
	o.expect("a3 a4 b1 b3 b4")
}

func TestStartedFirst_TheSettingAppliesToABacklog(t *testing.T) {
	old := fsmtest.NewHarness(t)
	old.Apply(kernel.FinishUpgrade(meta.Version8))
	old.Refused(setOrder("default", true), refusal.CodeInvalid)

	o := newOrderTest(t)
	o.apply(setOrder("default", false))
	o.apply(append(backlogOf(chainOf(t, "a", "b"), 4), orderWorker())...)
	o.expect("a1")
	o.apply(setOrder("default", true))
	o.expect("a2 b2")
	o.apply(fsmtest.PauseQ("default"))
	o.expect("a3")
	o.apply(setOrder("default", false), fsmtest.ResumeQ("default"))
	o.expect("a4 b1 b3 b4")
}

func TestStartedFirst_OtherRulesComeFirst(t *testing.T) {
	start := func(t *testing.T, first *fsmpb.JobOptions) *orderTest {
		o := newOrderTest(t)
		o.apply(fsmtest.With(fsmtest.Submit("j", chainOf(t, "a", "b", "b"), "0"), first), orderWorker())
		return o
	}
	other := func(options *fsmpb.JobOptions) *fsmpb.Command {
		return fsmtest.With(fsmtest.Submit("x", chainOf(t, "x"), "1"), options)
	}
	t.Run("priority, however old the place is", func(t *testing.T) {
		o := start(t, &fsmpb.JobOptions{Priority: 5})
		o.Now += 600_000
		o.apply(other(&fsmpb.JobOptions{Priority: 4}))
		o.expect("a0 x1 b0 b0")
	})
	t.Run("fairness", func(t *testing.T) {
		o := start(t, &fsmpb.JobOptions{Partition: "p"})
		o.apply(other(&fsmpb.JobOptions{Partition: "q"}))
		o.expect("a0 x1 b0 b0")
	})
	t.Run("a limit", func(t *testing.T) {
		o := start(t, &fsmpb.JobOptions{})
		o.apply(other(&fsmpb.JobOptions{}), fsmtest.SetLimitOf(&fsmpb.Limit{
			Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "b", Kind: fsmpb.LimitKind_LIMIT_KIND_RATE,
			N: 1, PeriodMs: 300,
		}))
		o.expect("a0 b0 x1 b0")
	})
}

func TestStartedFirst_AgedTurnsAlternateWithUrgentWork(t *testing.T) {
	for _, partition := range []string{"", "p"} {
		o := newOrderTest(t)
		submit := func(n string, priority uint32, tasks ...string) *fsmpb.Command {
			options := &fsmpb.JobOptions{Priority: priority, Partition: partition}
			return fsmtest.With(fsmtest.Submit(n, chainOf(t, tasks...), n), options)
		}
		o.apply(submit("0", 5, "a", "b", "b", "b"), submit("1", 5, "t"), orderWorker())
		o.Now += 600_000
		o.apply(submit("2", 1, "x", "c"), submit("3", 1, "x", "c"))
		o.expect("a0")
		o.Reopen() // whose turn it is must survive a restart
		o.expect("x2 b0 c2 b0 x3 b0 t1 c3")
		o.CheckColdReplica()
	}
}

func TestStartedFirst_AnUrgentStepKeepsItsPlaceInAnAgedBacklog(t *testing.T) {
	o := newOrderTest(t)
	o.apply(backlogOf(fsmtest.Build(t, "rising", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "a", Input: dag.Input()})
		b.Output(b.Task("b", dag.Step{Task: "b", Input: a, Options: dag.Options{Priority: 1}}))
	}), 3)...)
	o.Now += 600_000
	o.apply(orderWorker())
	o.expect("a1 b1 a2 b2 a3 b3")
}

func TestStartedFirst_FanOutsCountAgainstThePlace(t *testing.T) {
	testrun.Slow(t)
	const items = 30
	list := dag.Const([]byte("[" + strings.Repeat("0,", items-1) + "0]"))
	for _, page := range []*dag.Graph{
		fsmtest.Build(t, "map", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: list})) }),
		fsmtest.Build(t, "jobs", func(b *dag.Builder) { b.Output(b.Jobs("m", chainOf(t, "t"), dag.Step{Input: list})) }),
	} {
		o := newOrderTest(t)
		o.M.Opts.CheckInvariants = false
		o.apply(fsmtest.Submit("j", fsmtest.Build(t, "pages", func(b *dag.Builder) {
			v := dag.Input()
			for i := range 8 {
				v = b.Job(fmt.Sprint("j", i), page, dag.Step{Input: v})
			}
			b.Output(v)
		}), "0"))
		// Some of these run while the job has no runnable task, so the last one is what counts.
		o.apply(append(backlogOf(chainOf(t, "x"), 30), orderWorker())...)
		if n := slices.Index(o.run(300), "x30") - 29; n != 5*items {
			t.Errorf("%s: the other jobs ran after %d items, want %d", page.Name, n, 5*items)
		}
	}
}

func TestStartedFirst_OneJobCannotStarveOthers(t *testing.T) {
	testrun.Slow(t)
	items := "[" + strings.Repeat("0,", 149) + "0]"
	for _, g := range []*dag.Graph{
		fsmtest.Chain(t, 150),
		fsmtest.Build(t, "nested", func(b *dag.Builder) {
			v := dag.Input()
			for i := range 15 {
				v = b.Job(fmt.Sprint("j", i), fsmtest.Chain(t, 10), dag.Step{Input: v})
			}
			b.Output(v)
		}),
		fsmtest.Build(t, "wide", func(b *dag.Builder) {
			b.Output(b.Jobs("j", chainOf(t, "t"), dag.Step{Input: dag.Input(), Options: dag.Options{MaxParallel: 5}}))
		}),
	} {
		o := newOrderTest(t)
		o.M.Opts.CheckInvariants = false
		o.apply(fsmtest.Submit("j", g, items))
		o.apply(fsmtest.Submit("x", chainOf(t, "x"), "1"), orderWorker())
		if n := slices.Index(o.run(150), "x1"); n < 90 || n > 101 {
			t.Errorf("%s: the other job ran after %d tasks, want about 100", g.Name, n)
		}
	}
}

func TestStartedFirst_ALargeBacklogIsNotHalfDone(t *testing.T) {
	testrun.Slow(t)
	const jobs = 3000
	chain := chainOf(t, "a", "t", "t", "t", "b")
	parent := fsmtest.Build(t, "parent", func(b *dag.Builder) {
		b.Output(b.Jobs("j", chain, dag.Step{Input: dag.Input()}))
	})
	items := "[" + strings.Repeat("0,", jobs-1) + "0]"
	for _, submissions := range [][]*fsmpb.Command{backlogOf(chain, jobs), {fsmtest.Submit("j", parent, items)}} {
		o := newOrderTest(t)
		o.M.Opts.CheckInvariants = false
		for some := range slices.Chunk(submissions, 100) {
			o.apply(some...)
		}
		o.apply(fsmtest.OpenWorker("w", 8, "a", "t", "b"))
		ran := make(map[string]int)
		peak := 0
		for _, task := range o.run(5 * jobs) {
			ran[task[:1]]++
			peak = max(peak, ran["a"]-ran["b"])
		}
		if ran["b"] != jobs || peak > 16 {
			t.Errorf("%d submissions: %d chains finished, %d half done at once", len(submissions), ran["b"], peak)
		}
	}
}

func TestStartedFirst_QuarantineRemovesAKeptPlace(t *testing.T) {
	o := newOrderTest(t)
	o.apply(append(backlogOf(chainOf(t, "a", "b"), 2), orderWorker())...)
	o.M.Opts.CheckInvariants = false
	o.M.Opts.OnIncident = func(txn.Incident) {}
	o.M.Opts.AfterOperation = func(what string, id record.JobID, _ string) {
		if what == "dispatch" && id == fsmtest.JobID("1") {
			panic("a bug")
		}
	}
	o.expect("a1 a2 b2")
	if err := o.M.Check(); err != nil || o.State("1") != record.JobFailure {
		t.Errorf("job 1 is %s: %v", o.State("1"), err)
	}
}

func TestStartedFirst_WaitsCountFromBecomingRunnable(t *testing.T) {
	o := newOrderTest(t)
	submitted := o.Now
	o.apply(append(backlogOf(fsmtest.Chain(t, 2), 3), orderWorker())...)
	o.apply(fsmtest.PauseQ("default"))
	o.Now += 60_000
	runnable := o.Now
	o.apply(fsmtest.Complete(o.held[0], "1"))
	v := o.M.View()
	defer v.Close()
	for ahead, c := range []struct {
		task  record.TaskRef
		since int64
	}{
		{task: record.TaskRef{Job: fsmtest.JobID("1"), Step: 1}, since: runnable},
		{task: record.TaskRef{Job: fsmtest.JobID("2")}, since: submitted},
		{task: record.TaskRef{Job: fsmtest.JobID("3")}, since: submitted},
	} {
		if w, err := v.WhyNot(c.task); err != nil || w.Ahead != uint64(ahead) || w.SinceMS != c.since {
			t.Errorf("%+v, %v; want %d ahead since %d", w, err, ahead, c.since)
		}
	}
	if routes, err := v.WaitingRoutes("default"); err != nil || routes[0].Free.SinceMS != submitted {
		t.Errorf("%+v, %v; want the oldest task to wait since %d", routes, err, submitted)
	}
}

// The model is the rule itself: among the jobs that can run, the oldest goes next. One fairness key
// makes the windows small, so that they are refilled from the store.
func TestStartedFirst_AgreesWithTheNaiveModel(t *testing.T) {
	testrun.Slow(t)
	for seed := range uint64(2) {
		r := rand.New(rand.NewPCG(seed, 0))
		o := newOrderTest(t)
		const jobs = 50
		left := make([]int, jobs)
		busy := make([]bool, jobs)
		number := make(map[record.JobID]int)
		for i := range jobs {
			tasks := []string{"x"}
			for range 1 + r.IntN(3) {
				tasks = append(tasks, []string{"a", "a", "b"}[r.IntN(3)])
			}
			left[i] = len(tasks) - 1
			number[fsmtest.JobID(fmt.Sprint(i))] = i
			submit := fsmtest.Submit(fmt.Sprint(i), chainOf(t, tasks...), "0")
			o.Apply(fsmtest.With(submit, &fsmpb.JobOptions{Partition: "p"}))
		}
		first := o.Apply(fsmtest.OpenWorker("first", jobs, "x")).Grants
		for _, i := range r.Perm(jobs) {
			o.Apply(fsmtest.Complete(first[i], "0"))
		}
		next := fsmtest.OpenWorker("w", 4, "a", "b")
		next.GetOpenSession().Slots = uint32(seed % 2 * 4)
		for {
			for _, g := range o.Accepted(o.Apply(next)).Grants {
				want := 0
				for busy[want] || left[want] == 0 {
					want++
				}
				if got := number[g.Task.Job]; got != want {
					t.Fatalf("seed %d: job %d runs, want %d", seed, got, want)
				}
				busy[want] = true
				o.held = append(o.held, g)
			}
			if len(o.held) == 0 {
				break
			}
			if r.IntN(20) == 0 {
				o.Reopen()
			}
			at := r.IntN(len(o.held))
			g := o.held[at]
			o.held = slices.Delete(o.held, at, at+1)
			busy[number[g.Task.Job]] = false
			next = fsmtest.Release(g)
			if r.IntN(5) > 0 {
				next = fsmtest.Complete(g, "0")
				left[number[g.Task.Job]]--
			}
		}
		if slices.Max(left) > 0 {
			t.Errorf("seed %d: steps are left: %v", seed, left)
		}
		o.Replay(7)
		o.CheckColdReplica()
	}
}
