package sdktest

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// sdkInternals has the functions that package sdk hides from applications.
var sdkInternals = private.StaticOf[sdk.Client]()

// Run runs a task or workflow on the real engine in virtual time, and returns its result. Its
// workers serve every queue. If the job fails, so does the test; [Try] returns the error instead.
// A job that cannot finish, for example because a task has no handler, fails the test with the
// reason. So does a function of durable.Define that is held, or that acts differently when Run
// replays it afterward.
//
// Virtual time starts at midnight UTC on 2000-01-01, unless [StartClockAt] says otherwise.
//
// Run creates its own testing/synctest bubble, so inside a bubble use [NewCluster] instead. The
// test must not call t.Parallel. Handlers that use the network may need [RealTime].
func Run[In, Out any](t *testing.T, unit sdk.Submittable[In, Out], in In, opts ...Option) Out {
	t.Helper()
	out, err := Try(t, unit, in, opts...)
	if err != nil {
		t.Fatalf("sdktest: %v%s", err, stackOf(err))
	}
	return out
}

// stackOf returns the stack of the panic that has failed a job, to follow a message.
func stackOf(err error) string {
	if failed, ok := errors.AsType[*sdk.JobError](err); ok && failed.Stack != "" {
		return "\n" + failed.Stack
	}
	return ""
}

// Try is like [Run], but returns the error of a failed job, which is an [*sdk.JobError], or the
// reason why the job cannot finish, which is not.
func Try[In, Out any](t *testing.T, unit sdk.Submittable[In, Out], in In, opts ...Option) (Out, error) {
	t.Helper()
	var r result[Out]
	s := newScript(opts)
	s.baseline = s.plan == nil
	s.enter(t, func(t *testing.T, calls *userCalls) { r = execute(t, unit, in, s, calls) })
	if errors.Is(r.broken, errCannotFinish) {
		return r.out, r.broken
	}
	if r.broken != nil {
		t.Fatalf("sdktest: %v", r.broken)
	}
	if s.plan != nil && len(s.plan.unfired()) > 0 {
		t.Fatalf("sdktest: the run never reached the faults %q", s.plan.unfired())
	}
	if s.plan != nil {
		s.warnIfIneffective(t, s.plan)
	}
	s.warnOfUnfired(t)
	if len(r.finished)+len(r.folds) > 0 {
		synctest.Test(t, func(t *testing.T) {
			s.startClock()
			s.checkFolds(t, r.folds)
			r.err = cmp.Or(replayAll(t.Context(), s.registrables(unit), r.finished), r.err)
		})
	}
	return r.out, r.err
}

// result is the outcome of one run.
type result[Out any] struct {
	out        Out
	err        error // of the job
	broken     error // why the job could not run to its end
	finished   []finishedRun
	folds      []*foldSample
	unfinished []string // workflows of the jobs that handlers have submitted
	failed     []string // workflows of such jobs that have failed in a run without faults
}

// execute runs one job, within script.enter.
func execute[In, Out any](t *testing.T, unit sdk.Submittable[In, Out], in In, s *script, calls *userCalls) (r result[Out]) {
	if s.err != nil {
		return result[Out]{broken: s.err}
	}
	graph, options, err := sdkInternals.Describe(unit, s.submit)
	if err != nil {
		return result[Out]{err: err}
	}
	ctx, abort := context.WithCancelCause(t.Context())
	defer abort(nil)
	c, stop := s.startCluster(t)
	defer stop()
	h := &harness{
		script: s, calls: calls, cluster: c, client: c.Client(), abort: abort, units: s.registrables(unit),
		served: map[string]bool{}, runs: map[taskID]int{}, returns: map[string]int{}, submitted: make(chan struct{}),
		settled: make(chan struct{}), folds: map[foldID]*foldSample{},
	}
	h.tasks = tasksOf(h.units)
	if s.plan != nil {
		c.ConfigureClients((&lostAcks{script: s}).install) // from here on, those of the workers
	}
	needs := needsOf(graph, options)
	h.serve(slices.Sorted(maps.Keys(needs.queues)))
	var watching sync.WaitGroup
	watching.Go(func() { h.watch(ctx, needs.timeout) })
	if s.realTime() {
		watching.Go(func() { h.skipBackoffs(ctx) })
	}

	job, err := unit.Submit(ctx, h.client, in, s.submit...)
	r.err = err
	if err == nil {
		h.root = job.ID()
		close(h.submitted)
		r.out, r.err = job.Await(ctx)
		for r.err != nil && s.plan.takeRedrive() {
			h.settle(ctx)
			if err := job.Retry(ctx); err != nil {
				break // it needs an answer, or its compensation has failed; the check sees the job's error
			}
			r.out, r.err = job.Await(ctx)
		}
		if s.plan != nil {
			r.unfinished = h.finishFaults(ctx)
			r.failed = h.failedFollowUps(ctx)
		}
		r.folds = h.completeFolds(ctx)
	}
	if advice := s.explainClock(r.err); advice != "" {
		t.Logf("sdktest: %v%s", r.err, advice) // Try and Explore must pass on the job's error unchanged
	}
	r.broken = context.Cause(ctx)
	abort(nil)
	watching.Wait()
	s.pace.awaitZero(&h.late)
	if !s.realTime() {
		synctest.Wait() // late results are rejected now
	}
	for _, w := range h.workers {
		_ = w.Stop()
	}
	// A handler can outlive its job and its worker, such as the loser of a race. Virtual time stops
	// with the test, so one that still sleeps then would cause a deadlock.
	s.pace.awaitZero(&h.running)
	h.mu.Lock()
	defer h.mu.Unlock()
	r.finished = h.finished
	return r
}

// awaitZero lets time pass until a number of handlers is zero, or they are stuck. A
// WaitGroup would not do, because the number can rise from zero at any time.
func (p *pace) awaitZero(handlers *atomic.Int64) {
	for began := time.Now(); handlers.Load() > 0 && time.Since(began) < p.stuckAfter; {
		time.Sleep(max(p.poll, time.Since(began)/4))
	}
}

// harness is the cluster and the workers of one run.
type harness struct {
	script    *script
	calls     *userCalls
	cluster   *Cluster
	client    *sdk.Client
	units     []sdk.Registrable
	tasks     map[string]worker.Task // of units, by name
	abort     context.CancelCauseFunc
	root      string // the job's ID, once submitted is closed
	submitted chan struct{}
	settled   chan struct{} // closed when only stalled attempts are left
	running   atomic.Int64  // handlers that have not returned
	late      atomic.Int64  // faults in progress, such as disconnected workers
	stalled   atomic.Int64  // attempts with a stall that have not returned
	aiming    atomic.Int64  // faults that wait for a backoff, which must not be skipped
	drains    drains

	// Owned by the watchdog while it runs.
	served  map[string]bool
	workers []*Worker

	mu       sync.Mutex // guards what follows
	runs     map[taskID]int
	activity int            // counts starts and ends of attempts
	returns  map[string]int // of strict functions, by name
	finished []finishedRun
	folds    map[foldID]*foldSample
}

func tasksOf(units []sdk.Registrable) map[string]worker.Task {
	tasks := map[string]worker.Task{}
	for _, u := range units {
		for _, task := range sdkInternals.Tasks(u) {
			tasks[task.Name] = task.Task
		}
	}
	return tasks
}

// serve starts workers for queues that have none.
func (h *harness) serve(queues []string) {
	slots := map[string]int{}
	for _, q := range queues {
		if !h.served[q] {
			h.served[q], slots[q] = true, 8
		}
	}
	if len(slots) == 0 || len(h.units) == 0 {
		return
	}
	n := max(h.script.workers, 1)
	if len(h.script.lostLeases) > 0 || h.script.plan != nil {
		n = max(n, 2)
	}
	for range n {
		host := h.cluster.newHost("worker")
		cfg := sdk.WorkerConfig{
			Queues: slots, DrainTimeout: h.script.pace.drain,
			Interceptors: []sdk.Interceptor{
				h.count, h.injectPlan(host), h.injectOptions(host), h.watchFunctions, h.watchFolds, h.watchHandler,
			},
		}
		w := h.cluster.startWorker(host, cfg, h.units)
		h.workers = append(h.workers, w)
		go func() {
			<-w.done
			if w.err != nil && !errors.Is(w.err, context.Canceled) {
				h.abort(w.err)
			}
		}()
	}
}
