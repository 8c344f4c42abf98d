package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// WorkerConfig configures a [Worker]. The zero value of each field selects its default.
type WorkerConfig struct {
	// Name is a display name. Default: the host name and process ID.
	Name string
	// Queues maps each queue to serve to its concurrency: the number of its tasks that this worker
	// runs at once. If Slots is set, the numbers are weights. By default the worker serves the queue
	// "default" and those of its registered tasks, with 8 slots each.
	Queues map[string]int
	// Slots is the worker's total concurrency, at most 10,000. Queues with waiting tasks share it
	// by weight. By default each queue has its own slots.
	Slots int
	// Strict selects strict queue priority and requires Slots: every free slot goes to the
	// non-empty queue with the highest weight. By default queues share the slots.
	Strict bool
	// Prefetch is the maximum number of tasks per queue that the worker holds beyond its slots. The
	// worker prefetches only while its tasks take less than 5 ms, and only about 10 ms of work. A
	// task that has waited for 50 ms is released, which does not count as an attempt. Default
	// 2,048. NoPrefetch, or setting Slots, disables it.
	Prefetch int
	// LeaseTTL is how long after a worker's last heartbeat its tasks are reassigned, from 1 s to 10
	// min. Default 15 s. A short TTL detects dead machines sooner; a long one tolerates pauses. If
	// the connection closes, as when the process is killed, the worker has one second to reconnect.
	// Outages of the cluster do not count. A worker that gets no response for this long cancels only
	// the tasks under a concurrency limit, a unique key or a compensation, with [ErrLeaseLost].
	LeaseTTL time.Duration
	// DrainTimeout is the grace period for running tasks at shutdown. Five seconds before its end,
	// but not before half of it, their contexts are canceled. At its end Run returns, unless
	// results are still being uploaded. Default 25 s.
	DrainTimeout time.Duration
	// ExitWhenStuck makes Run shut down and return [ErrStuck] when [Worker.Healthy] would fail. End
	// the process then, so that its supervisor restarts it: nothing else stops a stuck handler.
	ExitWhenStuck bool
	// Version identifies the worker's code, such as a release or commit. Jobs pinned with
	// [OnVersion] run only on workers of their version; other jobs run on any worker.
	Version string
	// Labels are shown in the dashboard and on the command line.
	Labels map[string]string
	// Logger receives the worker's state changes, failed attempts, panics and dead tasks, and the
	// lines that tasks write with [Log]. By default the worker's warnings and errors go to
	// slog.Default, and task logs go only to the cluster.
	Logger *slog.Logger
	// TaskLog is the minimum level of task logs that are stored with the job. Default
	// slog.LevelInfo; NoTaskLog stores none.
	TaskLog slog.Leveler
	// Interceptors are middleware around every attempt. The first is the outermost.
	Interceptors []Interceptor
}

// Worker runs tasks. It keeps one stream to the leader, which carries batches of tasks, results and
// heartbeats. If the stream or the leader fails, running tasks continue and the worker resumes its
// session on a new stream.
type Worker struct {
	workerHandle

	client *Client // for the worker's own calls
	app    *Client // for the calls of handlers and chores; it differs from client only in its token
	cfg    WorkerConfig
	tasks  map[string]*taskCore
	// declared maps the tasks that were registered without a handler to the line that registered
	// them. Run requires a handler for each.
	declared map[string]string
	units    []Registrable
	errs     []error

	registering sync.Mutex // orders Register and the start of Run
	started     bool
}

// workerHandle holds the part of a Worker that runs tasks.
type workerHandle = private.Handle[*worker.Worker]

// NewWorker returns a worker. [Worker.Run] reports errors in the configuration and in registration.
func NewWorker(client *Client, cfg WorkerConfig) *Worker {
	w := &Worker{client: client, app: client, tasks: map[string]*taskCore{}, declared: map[string]string{}}
	if client != nil && client.forWorkers != nil {
		w.client = client.forWorkers
	}
	taskLogger := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if client != nil && client.supervisor != nil {
		labels := map[string]string{}
		maps.Copy(labels, client.workerLabels)
		maps.Copy(labels, cfg.Labels)
		cfg.Labels, cfg.Logger = labels, cmp.Or(cfg.Logger, client.log)
	}
	w.cfg, w.errs = cfg.withDefaults()
	cfg = w.cfg
	w.workerHandle = private.New(&worker.Worker{
		Name: cfg.Name, Version: cfg.Version, Labels: cfg.Labels,
		Queues: cfg.Queues, Slots: cfg.Slots, Strict: cfg.Strict, Prefetch: cfg.Prefetch,
		LeaseTTL: cfg.LeaseTTL, DrainTimeout: cfg.DrainTimeout, ExitWhenStuck: cfg.ExitWhenStuck,
		Logger: cfg.Logger, TaskLogger: taskLogger, TaskLog: cfg.TaskLog,
		Tasks: map[string]*worker.Task{}, Catalog: w.catalog, Signals: declaredSignals.JSON,
		Client: workerClient{clientInternals{w.client}, w.app}, Errors: workerErrors{}, Owner: w,
	})
	return w
}

// ownerOf returns the worker that runs an attempt.
func ownerOf(a *worker.Attempt) *Worker { return a.Worker().Owner.(*Worker) }

const (
	// NoPrefetch is the value of WorkerConfig.Prefetch that disables prefetching.
	NoPrefetch = -1

	prefetchDefault = 2048 // per queue; more does not help (docs/decisions/streams-and-prefetch.md)
)

func (cfg WorkerConfig) withDefaults() (WorkerConfig, []error) {
	var errs []error
	if cfg.Name == "" {
		host, _ := os.Hostname()
		cfg.Name = host + "-" + strconv.Itoa(os.Getpid())
	}
	for k, v := range cfg.Labels {
		if !utf8.ValidString(k + v) {
			errs = append(errs, fmt.Errorf("label %q=%q is not UTF-8", k, v))
		}
	}
	if cfg.Version != "" && !validName(cfg.Version) {
		errs = append(errs, fmt.Errorf("version %q: %s", cfg.Version, nameRule))
	}
	if !utf8.ValidString(cfg.Name) {
		errs = append(errs, fmt.Errorf("name %q is not UTF-8", cfg.Name))
	}
	for _, q := range slices.Sorted(maps.Keys(cfg.Queues)) {
		if !validName(q) {
			errs = append(errs, fmt.Errorf("queue %q: %s", q, nameRule))
		}
		if n := cfg.Queues[q]; n < 1 || n > 10_000 {
			errs = append(errs, fmt.Errorf("queue %s: %d slots (or weight, with Slots) is not between 1 and 10,000", q, n))
		}
	}
	if cfg.Slots < 0 || cfg.Slots > 10_000 {
		errs = append(errs, fmt.Errorf("Slots %d is not between 0 and 10,000", cfg.Slots))
	}
	if cfg.Strict && cfg.Slots == 0 {
		errs = append(errs, errors.New("Strict requires Slots: without it each queue has its own slots"))
	}
	cfg.Prefetch = cmp.Or(cfg.Prefetch, prefetchDefault)
	if cfg.Prefetch < NoPrefetch || cfg.Prefetch > worker.MaxSlots {
		errs = append(errs, fmt.Errorf("Prefetch %d is neither NoPrefetch nor between 1 and 10,000", cfg.Prefetch))
	}
	cfg.LeaseTTL = cmp.Or(cfg.LeaseTTL, 15*time.Second)
	if cfg.LeaseTTL < time.Second || cfg.LeaseTTL > 10*time.Minute {
		errs = append(errs, fmt.Errorf("LeaseTTL %v is not between 1 s and 10 min", cfg.LeaseTTL))
	}
	cfg.DrainTimeout = cmp.Or(cfg.DrainTimeout, 25*time.Second)
	if cfg.DrainTimeout < 0 {
		errs = append(errs, fmt.Errorf("DrainTimeout %v is negative", cfg.DrainTimeout))
	}
	if cfg.Logger == nil {
		cfg.Logger = warnings()
	}
	if cfg.TaskLog == nil {
		cfg.TaskLog = slog.LevelInfo
	}
	return cfg, errs
}

// Register adds tasks to the worker. A workflow stands for those of its tasks that have handlers.
// A worker receives only tasks that it has registered, and others can start the units by name. Once
// Run has been called, Register logs an error and does nothing else.
func (w *Worker) Register(units ...Registrable) {
	at := caller(1)
	w.registering.Lock()
	defer w.registering.Unlock()
	if w.started {
		w.cfg.Logger.Error("Register was called after Run, so the worker will not run these tasks: register them first", "worker", w.cfg.Name, "at", at)
		return
	}
	w.units = append(w.units, units...)
	for _, u := range units {
		cores := u.definition().cores()
		for _, core := range cores {
			have := w.tasks[core.name]
			switch {
			case core.run == nil && len(cores) == 1:
				w.declared[core.name] = at
			case core.run == nil || have == core:
			case have != nil && have.bound != core.bound:
				if core.bound {
					w.add(core)
				}
			case have != nil:
				w.errs = append(w.errs, fmt.Errorf("%s: task %s is registered twice with different functions, from %s and %s", at, core.name, have.at, core.at))
			default:
				w.add(core)
			}
		}
	}
}

func (w *Worker) add(core *taskCore) {
	if err := cmp.Or(lossy.Certain(core.in), lossy.Certain(core.out)); err != nil {
		w.errs = append(w.errs,
			fmt.Errorf("%s: task %s has a type that does not survive JSON: %w", core.at, core.name, err))
	}
	w.tasks[core.name] = core
	private.Of(w).Tasks[core.name] = &worker.Task{
		Run: w.intercept(core.run), Input: core.in, Types: core.types, Defaults: core.announced(),
		Function: core.function, Strict: core.strict,
	}
}

// Run runs tasks until ctx is done, then shuts down gracefully. It stops taking tasks and waits for
// the running ones. Shortly before the end of DrainTimeout it cancels their contexts with cause
// [ErrDraining], except for those with [AtMostOnce]. At its end it releases the remaining tasks,
// without counting an attempt. It returns nil when the uploads of results have ended or stalled.
//
// A task under a concurrency limit, a unique key, a compensation or [AtMostOnce] is not released
// while its handler runs. It keeps its lease after Run has returned, until the handler returns or the
// process ends.
//
// Run keeps reconnecting while no leader is reachable. It returns an error only if the
// configuration is invalid or the cluster rejects the worker, or for ExitWhenStuck. It may be
// called once.
func (w *Worker) Run(ctx context.Context) error {
	w.registering.Lock()
	w.started = true
	w.registering.Unlock()
	for _, name := range slices.Sorted(maps.Keys(w.declared)) {
		if w.tasks[name] == nil {
			w.errs = append(w.errs, fmt.Errorf("%s: task %s is declared without a function: register the result of its Bind method", w.declared[name], name))
		}
	}
	if len(w.tasks) == 0 && len(w.errs) == 0 {
		w.errs = append(w.errs, errors.New("no task is registered"))
	}
	if err := errors.Join(w.errs...); err != nil {
		w.cfg.Logger.Error("worker cannot start", "worker", w.cfg.Name, "error", err.Error()) // `go worker.Run(ctx)` discards the result
		return fmt.Errorf("sdk: worker %s: %w", w.cfg.Name, err)
	}
	if len(w.cfg.Queues) == 0 {
		w.cfg.Queues = w.defaultQueues()
		private.Of(w).Queues = w.cfg.Queues
	}
	w.checkDefaults()
	if w.app.supervisor != nil {
		return w.app.supervisor(ctx, w, w.serve)
	}
	return w.serve(ctx)
}

func (w *Worker) serve(ctx context.Context) error {
	defer w.startChores(ctx)()
	if err := private.Of(w).Run(ctx); err != nil {
		return fmt.Errorf("sdk: worker %s: %w", w.cfg.Name, err)
	}
	return nil
}

// defaultSlots is the concurrency of each queue if the configuration lists none.
const defaultSlots = 8

// defaultQueues returns the default queue and those of the tasks that the worker can run.
func (w *Worker) defaultQueues() map[string]int {
	queues := map[string]int{dag.DefaultQueue: defaultSlots}
	for _, u := range w.units {
		u.definition().eachQueue(func(task, queue string) {
			if w.tasks[task] != nil {
				queues[cmp.Or(queue, dag.DefaultQueue)] = defaultSlots
			}
		})
	}
	return queues
}

func (w *Worker) checkDefaults() {
	for name, core := range w.tasks {
		if len(core.defaults) > dag.MaxDefaults {
			w.cfg.Logger.Warn("a task's options are too large to announce, so they apply only to submitters that declare them", "task", name)
		}
	}
}

// Handler runs one attempt of a task, with JSON input and result. Its context works with [Info],
// [Log], [Headers] and the other functions for handlers.
type Handler func(ctx context.Context, input []byte) (result []byte, err error)

// Interceptor is worker middleware. It wraps every attempt, for example for tracing, metrics,
// tenancy, or setup and teardown.
//
// An interceptor calls next once, with a context derived from its own, and may change the input and
// the result. If it returns an error without calling next, that error is the attempt's, and the
// task's retry policy applies. A handler's panic propagates through it. It sees plain values: the
// codec decodes before it and encodes after it.
type Interceptor func(ctx context.Context, input []byte, next Handler) (result []byte, err error)

// intercept wraps a handler in the worker's interceptors, with the first one outermost.
func (w *Worker) intercept(run Handler) Handler {
	for i := len(w.cfg.Interceptors) - 1; i >= 0; i-- {
		around, next := w.cfg.Interceptors[i], run
		run = func(ctx context.Context, input []byte) ([]byte, error) { return around(ctx, input, next) }
	}
	return run
}

// Chore is periodic maintenance that every worker of some task performs, at startup and then at an
// interval. Package data uses one to delete the files of purged jobs. The cluster does not
// coordinate chores; use a [Schedule] for work that must happen once.
type Chore struct {
	Name  string        // appears in the log
	Every time.Duration // the pause between runs; at least a second
	// Do receives the worker's client, and a context that is canceled when the worker stops. An
	// error is logged as a warning.
	Do func(ctx context.Context, c *Client) error
}

// WithChore returns a copy of the task whose workers also perform the chore. Use the copy instead
// of the original. A worker runs a chore once even if several tasks have it. WithChore panics if
// the chore is incomplete.
func (t *Task[In, Out]) WithChore(chore *Chore) *Task[In, Out] {
	return &Task[In, Out]{def: t.def.withChore(chore), fn: t.fn}
}

func (t *taskDef) withChore(chore *Chore) *taskDef {
	if chore == nil || chore.Do == nil || chore.Every < time.Second {
		panic(fmt.Sprintf("sdk: %s: task %s: a chore needs Do, and Every must be at least a second", caller(2), t.core.name))
	}
	core := *t.core
	core.chore = chore
	c := t.with(nil)
	c.core = &core
	return c
}

// startChores runs the chores of all tasks until ctx is done or stop is called. stop waits for
// them.
func (w *Worker) startChores(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	chores := map[*Chore]bool{}
	for _, task := range w.tasks {
		chores[task.chore] = true
	}
	if dataPackage != nil {
		chores[dataPackage.CodecChore(w.app.cfg.Codec)] = true
	}
	delete(chores, nil)
	for chore := range chores {
		all.Go(func() { w.repeat(ctx, chore) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}

func (w *Worker) repeat(ctx context.Context, chore *Chore) {
	for ctx.Err() == nil {
		if err := chore.Do(ctx, w.app); err != nil && ctx.Err() == nil {
			w.cfg.Logger.Warn("chore failed and will be retried", "chore", chore.Name, "error", err.Error())
		}
		select {
		case <-ctx.Done():
		case <-time.After(chore.Every):
		}
	}
}

// ErrStuck means that all of a worker's slots for a queue are held by handlers that ignore their
// timeout or cancellation. See [Worker.Healthy] and [WorkerConfig.ExitWhenStuck].
var ErrStuck = sdkerr.ErrStuck

// Healthy is for liveness probes. It returns an error that matches [ErrStuck] while stuck handlers
// hold all slots of one of the worker's queues, and otherwise nil. It ignores the connection to the
// cluster, which a restart would not repair.
func (w *Worker) Healthy() error { return private.Of(w).Healthy() }

// Metrics returns a Prometheus handler for the worker's metrics: its connection state and slots,
// and for each task the running attempts, outcomes and durations. Serve it on its own path:
//
//	http.Handle("GET /metrics/worker", worker.Metrics())
//
// docs/metrics.md lists the metrics. They are collected from the start of Run and remain available
// after it returns.
func (w *Worker) Metrics() http.Handler {
	return http.HandlerFunc(func(to http.ResponseWriter, _ *http.Request) {
		to.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		private.Of(w).WriteMetrics(to)
	})
}

// catalog describes what was passed to Register. Workflows come first, because they take precedence
// over tasks when names or room are short.
func (w *Worker) catalog() []*apiv1.Workflow {
	var workflows, tasks []*apiv1.Workflow
	seen := map[string]bool{} // graphs
	var dataExample func(reflect.Type) string
	if dataPackage != nil {
		dataExample = dataPackage.ExampleOf
	}
	for _, u := range w.units {
		example := jsontype.Example(u.definition().inputType(), dataExample)
		switch def := u.definition().(type) {
		case *taskDef:
			tasks = append(tasks, &apiv1.Workflow{Name: def.core.name, Task: true, Example: example})
		case *workflowDef:
			graph, options, err := internals{}.Describe(u, nil)
			if err == nil && !seen[string(graph)] {
				seen[string(graph)] = true
				workflows = append(workflows, &apiv1.Workflow{Name: def.name, Graph: graph, Options: options, Example: example})
			}
		}
	}
	return slices.Concat(workflows, tasks)
}
