//go:build full

package stepfault

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
)

var (
	quiet      = slog.New(slog.DiscardHandler)
	oneAttempt = sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1})
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// world is a node that disturbs only the first pass through each point, and drops no results.
type world struct {
	*Injector
	t       *testing.T
	address string
	node    *cluster.Node
	client  *sdk.Client

	runsMu sync.Mutex
	runs   map[string][]run // by step
}

type run struct {
	worker int
	fence  uint64
}

type workerKey struct{}

// newWorld injects only the given kinds, if there are any.
func newWorld(t *testing.T, p plan, only ...appfault.Kind) *world {
	ports := must(child.Ports(2))
	dir := Dir(t.TempDir())
	must(0, dir.Select(appfault.Selection{Only: only != nil, Kinds: only}))
	w := &world{Injector: NewInjector(dir), t: t, address: ports[0], runs: map[string][]run{}}
	w.draw = func(int) int { return 1 }
	must(0, w.dir.write(p))
	w.node = must(cluster.Open(cluster.Config{
		NodeID: "n1", DataDir: t.TempDir(), APIAddress: ports[0], RaftAddress: ports[1],
		Logger: quiet, Faults: w.Injector,
	}))
	w.start(func(ctx context.Context) error { return errors.Join(w.node.Run(ctx), w.node.Close()) })
	w.client = must(sdk.NewClient(sdk.ClientConfig{Addresses: ports[:1], Logger: quiet}))
	t.Cleanup(func() { w.client.Close() })
	w.await("a leader", func() bool {
		_, leading := w.node.Leading()
		return leading
	})
	return w
}

func (w *world) start(run func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) })
	w.t.Cleanup(running.Wait)
	w.t.Cleanup(cancel)
}

func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for !done() {
		if !wait.Sleep(ctx, 5*time.Millisecond) {
			w.t.Fatal("still waiting for", what)
		}
	}
}

// startWorkers starts two, with one slot each.
func (w *world) startWorkers(units ...sdk.Registrable) {
	for i := range 2 {
		worker := sdk.NewWorker(w.client, sdk.WorkerConfig{Logger: quiet, Queues: map[string]int{"default": 1}})
		worker.Register(units...)
		w.start(func(ctx context.Context) error { return worker.Run(context.WithValue(ctx, workerKey{}, i)) })
	}
	w.await("the workers", func() bool {
		v := w.node.Machine().View()
		defer v.Close()
		return len(must(v.Sessions())) == 2
	})
}

// effect records a run, unless its worker knows that it has lost the lease.
func (w *world) effect(ctx context.Context, step string) (int, error) {
	w.runsMu.Lock()
	defer w.runsMu.Unlock()
	if ctx.Err() == nil {
		w.runs[step] = append(w.runs[step], run{ctx.Value(workerKey{}).(int), sdk.Fence(ctx)})
	}
	return 0, ctx.Err()
}

func (w *world) task(name string, options ...sdk.TaskOption) *sdk.Task[int, int] {
	return sdk.NewTask(name, func(ctx context.Context, _ int) (int, error) { return w.effect(ctx, name) }, options...)
}

func (w *world) twoSteps(ctx context.Context, _ int) (int, error) {
	for _, name := range []string{"a", "b"} {
		must(durable.Step(ctx, name, func(ctx context.Context) (int, error) { return w.effect(ctx, name) }))
	}
	return 0, nil
}

// finish runs a job to its success, and returns the runs of its steps.
func (w *world) finish(task *sdk.Task[int, int]) map[string][]run {
	ctx := w.t.Context()
	must(must(task.Submit(ctx, w.client, 0)).Await(ctx))
	w.dir.AwaitStalls(ctx)
	w.runsMu.Lock()
	defer w.runsMu.Unlock()
	return w.runs
}

func TestStall_TheOldAttemptRunsLastAndCostsNoAttempt(t *testing.T) {
	w := newWorld(t, plan{})
	task := w.task("task", oneAttempt)
	function := durable.Define("function", w.twoSteps, oneAttempt)
	w.startWorkers(task, function)
	w.finish(task)
	all := w.finish(function)
	for _, step := range []string{"task", "a", "b"} {
		if runs := all[step]; len(runs) != 2 || runs[1].fence >= runs[0].fence {
			t.Errorf("the runs of %s: %+v", step, runs)
		}
	}
}

func TestInterruption_CancelsARunningHandlerAndCostsNoAttempt(t *testing.T) {
	w := newWorld(t, plan{})
	w.tallies["task"] = map[point]*tally{{step: "task"}: {evictions: slices.Index(rotation, interruption)}}
	interrupted := make(chan struct{})
	task := sdk.NewTask("task", func(ctx context.Context, _ int) (int, error) {
		select {
		case <-ctx.Done():
			close(interrupted)
		case <-interrupted:
		}
		return 0, ctx.Err()
	}, oneAttempt, sdk.Timeout(unawareTime)) // before any other stall is revoked
	w.startWorkers(task)
	w.finish(task)
}

func TestSaga_IsMovedButNotStalled(t *testing.T) {
	w := newWorld(t, plan{})
	undo := w.task("undo")
	saga := durable.Define("saga", func(ctx context.Context, n int) (int, error) {
		durable.CompensateWithKey(ctx, "a", undo, func(string) int { return n })
		return w.twoSteps(ctx, n)
	}, oneAttempt)
	w.startWorkers(saga, undo)
	runs := w.finish(saga)
	if len(runs["a"]) != 1 || len(runs["b"]) != 1 || runs["a"][0].worker == runs["b"][0].worker {
		t.Errorf("runs: %+v", runs)
	}
}

func TestTasksThatMustNotRepeat_AreSpared(t *testing.T) {
	w := newWorld(t, plan{})
	once := w.task("once", sdk.AtMostOnce())
	limited := w.task("limited", sdk.Retry(sdk.RetryPolicy{CrashLimit: 1}))
	w.startWorkers(once, limited)
	w.finish(once)
	if runs := w.finish(limited); len(runs["once"]) != 1 || len(runs["limited"]) != 1 {
		t.Errorf("runs: %+v", runs)
	}
}

func TestNone_InjectsNoFault(t *testing.T) {
	w := newWorld(t, losing(), []appfault.Kind{}...)
	task := w.task("task")
	job := must(task.Submit(t.Context(), w.client, 0))
	if w.DropLease(w.node.Machine(), fsm.TaskRef{Job: must(fsm.ParseJobID(job.ID()))}, "") {
		t.Error("a result is dropped")
	}
	w.startWorkers(task)
	must(job.Await(t.Context()))
	if runs := w.finish(task)["task"]; len(runs) != 2 {
		t.Errorf("got %d runs of two jobs, want 2", len(runs))
	}
}

func TestStall_APollingWorkerIsNotToldAtOnce(t *testing.T) {
	w := newWorld(t, plan{})
	must(w.task("task").Submit(t.Context(), w.client, 0))
	api := must(w.client.At(w.address))
	hello := &apiv1.Hello{
		Worker: "w",
		Queues: []*apiv1.QueueSlots{{Queue: "default", Slots: 1}},
		Kinds:  []*apiv1.TaskKind{{Name: "task"}},
	}
	poll := func() bool {
		res := must(api.PollWork(t.Context(), &apiv1.PollWorkRequest{Hello: hello}))
		hello.Session = res.Welcome.Session
		for _, a := range res.Assignments {
			hello.Held = append(hello.Held, a.Fence)
		}
		if len(res.Welcome.Drop) > 0 {
			t.Fatalf("the worker must drop %v", res.Welcome.Drop)
		}
		return len(hello.Held) == 2
	}
	w.await("both attempts", poll)
	poll()
}

func losing() plan {
	return plan{LoseUntil: time.Now().Add(2 * time.Hour), Withhold: time.Hour, MaxLost: 2}
}

func TestLostAcknowledgment_ARepeatWithoutAKeyCreatesASecondJob(t *testing.T) {
	w := newWorld(t, losing())
	task := w.task("task")
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	outcome := make(chan error, 1)
	go func() {
		_, err := task.Submit(ctx, w.client, 0)
		outcome <- err
	}()
	w.await("the fault", func() bool { return w.dir.Submissions().HasLost("task") })
	giveUp()
	if err := <-outcome; !errors.Is(err, sdk.ErrOutcomeUnknown) {
		t.Fatal(err)
	}
	want := []string{w.dir.Submissions().Lost[0].Job, must(task.Submit(t.Context(), w.client, 0)).ID()}
	for job, err := range w.client.List(t.Context(), sdk.JobFilter{}) {
		want = slices.DeleteFunc(want, func(id string) bool { return id == must(job, err).Id })
	}
	if len(want) > 0 {
		t.Errorf("missing jobs: %v", want)
	}
	must(0, w.dir.Stop())
}

func TestLostAcknowledgment_SparesHandlers(t *testing.T) {
	w := newWorld(t, plan{})
	var submitted atomic.Bool
	parent := sdk.NewTask("parent", func(ctx context.Context, n int) (int, error) {
		must(0, w.dir.write(losing()))
		_, err := w.task("child").Submit(ctx, sdk.ClientOf(ctx), n)
		submitted.Store(err == nil)
		return 0, err
	}, sdk.AtMostOnce())
	must(parent.Submit(t.Context(), w.client, 0))
	w.startWorkers(parent)
	w.await("the handler's submission", submitted.Load)
}
