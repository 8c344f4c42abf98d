// Package worker runs tasks for sdk.Worker. It keeps a session with the cluster's leader, runs the
// attempts that the leader dispatches, and reports their outcomes. docs/internals/sessions.md
// describes the protocol.
//
// Package sdk imports this package, and supplies its client and its error types as a [Client] and
// [Errors]. Code that runs in a handler finds its [Attempt] with [AttemptOf].
package worker

import (
	"context"
	"log/slog"
	"reflect"
	"sync/atomic"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Config is a validated sdk.WorkerConfig with its defaults, and what the worker needs from package
// sdk. It must not change once the worker runs.
type Config struct {
	Name          string
	Queues        map[string]int
	Slots         int
	Strict        bool
	Prefetch      int // negative: none
	LeaseTTL      time.Duration
	DrainTimeout  time.Duration
	ExitWhenStuck bool
	Version       string
	Labels        map[string]string
	Logger        *slog.Logger
	TaskLog       slog.Leveler

	TaskLogger *slog.Logger // receives a copy of the task logs
	Tasks      map[string]*Task
	Catalog    func() []*apiv1.Workflow // the workflows and tasks that others can start by name
	Signals    func() string            // the signals that the program declares, as JSON
	Client     Client
	Errors     Errors
	Owner      any // the *sdk.Worker
}

// Handler runs one attempt of a task, with JSON input and result.
type Handler = func(ctx context.Context, input []byte) (result []byte, err error)

// Task is a registered task.
type Task struct {
	Run      Handler // includes the interceptors
	Input    reflect.Type
	Types    string // fingerprint of the input and result types
	Defaults string // its options, as the worker announces them
	Function bool   // it is a durable function
	Strict   bool   // that function holds its job when it does not fit
}

// MaxSlots limits a worker's slots and prefetched tasks together.
const MaxSlots = 10_000

// Worker is the state that exists before and after a session.
type Worker struct {
	Config

	session     atomic.Pointer[session] // set by Run
	parked      replay.Cache            // suspended durable functions
	isolated    atomic.Bool             // see SetIsolated
	viewsDenied atomic.Bool             // its token may not read views, so replays do not ask again
}

// Run runs tasks as sdk.Worker.Run describes. It may be called once.
func (w *Worker) Run(ctx context.Context) error {
	s := newSession(ctx, w)
	w.session.Store(s)
	defer w.parked.Close()
	return s.run(ctx)
}

// Healthy is sdk.Worker.Healthy.
func (w *Worker) Healthy() error {
	s := w.session.Load()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watchdog.health()
}

// Abandon ends a session that has outlasted Run, as the end of the process would.
func (w *Worker) Abandon() {
	if s := w.session.Load(); s != nil {
		s.end()
		<-s.over
	}
}

// SetIsolated tells a worker whether it is cut off from a running cluster, which only a test can
// know. It then stops all its tasks when its lease runs out.
func (w *Worker) SetIsolated(isolated bool) { w.isolated.Store(isolated) }

// Context returns a handler's context for an attempt on a worker that is not running. Its session
// does not run the attempt, and so drops its logs and progress instead of queueing them.
func (w *Worker) Context(ctx context.Context, task *apiv1.Assignment) context.Context {
	a := &Attempt{session: newSession(ctx, w), msg: task, fence: fenceOf(task.Fence), standalone: true}
	a.ctx = context.WithValue(ctx, attemptKey{}, a)
	return a.ctx
}
