// Package app is the application whose jobs are in the recorded data. The recorder compiles it with
// the SDK of an old release, and the test with today's.
//
// The file sinceN.go has the cases that release 0.N made possible. The recorder leaves out the
// files of later releases. Never change what a recorded case does: add a case to the newest file.
package app

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

const (
	// Soon is the duration of the timers that are pending in a recording, and due in the test.
	Soon = time.Minute
	// MaxRecordingTime is how long a recording may take, so that none of those timers fires in it.
	MaxRecordingTime = Soon * 3 / 4
	// decade is the longest duration that a cluster accepts. Finished jobs are retained for it.
	decade = 10 * 365 * 24 * time.Hour
)

// A Case is one job, which an old release starts and today's finishes. Its input is its name. Most
// tasks append their own name to their input, and log the result as their run.
type Case struct {
	Name string
	// Start submits the job before the old worker runs. Advance, if set, follows while it runs.
	Start   func(ctx context.Context, c *sdk.Client, name string) (id string, err error)
	Advance action
	// Resume, if set, is called before today's worker runs.
	Resume action
	// Result waits for the outcome that is compared with Want. Default: Outcome.
	Result func(ctx context.Context, c *sdk.Client, id string) (string, error)
	Want   string
	// Before and After list the runs under the old release and under today's, separated by spaces.
	// Only an interrupted or failed run is in both.
	Before, After string
}

type action func(ctx context.Context, c *sdk.Client, id string) error

// A Recording describes recorded data. It is stored beside that data, as recording.json.
type Recording struct {
	Time time.Time         // when the recording started
	Jobs map[string]string // IDs, by the name of the case
	Keys map[string]string // idempotency keys, by run
}

// An App has the tasks and the cases of one release, and logs what runs.
type App struct {
	Cases []Case

	recording bool
	units     []sdk.Registrable
	// first and last succeed, and fail fails permanently. slow never returns in a recording.
	first, slow, last, fail *sdk.Task[string, string]

	mu   sync.Mutex // guards the fields below
	runs []string
	keys map[string]string
}

// releases has the functions that add cases, by the minor number of their first release.
var releases = map[int]func(*App){}

// ClientConfig returns the configuration of the recorder's client. Release 0.1 has no sdk.FromEnv.
var ClientConfig = func() sdk.ClientConfig { return sdk.ClientConfig{} }

// New returns the application of release 0.minor. If recording is set, its slow tasks never return.
func New(minor int, recording bool) *App {
	a := &App{recording: recording, keys: map[string]string{}}
	a.first = a.task("first", a.run)
	a.slow = a.task("slow", a.runSlowly)
	a.last = a.task("last", a.run)
	a.fail = a.task("fail", func(ctx context.Context, run string) (string, error) {
		a.log(ctx, run)
		return "", sdk.Permanent(errRejected)
	})
	for release := 1; release <= minor; release++ {
		if addCases := releases[release]; addCases != nil {
			addCases(a)
		}
	}
	return a
}

// Worker returns a worker for all cases. In a recording, it leaves out the queue "unserved".
func (a *App) Worker(c *sdk.Client, logger *slog.Logger) *sdk.Worker {
	// On a busy machine, a short lease could expire and repeat a run.
	config := sdk.WorkerConfig{Name: "app", LeaseTTL: 5 * time.Minute, Logger: logger}
	config.Queues = map[string]int{"default": 100, "paused": 1, "limited": 2}
	if a.recording {
		config.LeaseTTL = 5 * time.Second // today's node may wait that long for the old worker
	} else {
		config.Queues["unserved"] = 4
	}
	worker := sdk.NewWorker(c, config)
	worker.Register(a.units...)
	return worker
}

// Runs returns the runs so far, sorted, and the idempotency key of each.
func (a *App) Runs() (runs []string, keys map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(slices.Values(a.runs)), maps.Clone(a.keys)
}

// AwaitRuns returns when all the given runs have started, or ctx has ended.
func (a *App) AwaitRuns(ctx context.Context, want []string) {
	for ctx.Err() == nil {
		runs, _ := a.Runs()
		if !slices.ContainsFunc(want, func(run string) bool { return !slices.Contains(runs, run) }) {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Outcome waits for a job, and returns its result as JSON, or the state in which it has ended.
func Outcome(ctx context.Context, c *sdk.Client, id string) (string, error) {
	result, err := c.AwaitRaw(ctx, id)
	var ended *sdk.JobError
	if !errors.As(err, &ended) {
		return string(result), err
	}
	if strings.Contains(ended.Message, errRejected.Error()) {
		return string(ended.State) + ": " + errRejected.Error(), nil
	}
	return string(ended.State), nil
}

var errRejected = errors.New("rejected")

func (a *App) log(ctx context.Context, run string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.runs = append(a.runs, run)
	a.keys[run] = sdk.Key(ctx)
}

func (a *App) run(ctx context.Context, run string) (string, error) {
	a.log(ctx, run)
	return run, nil
}

func (a *App) runSlowly(ctx context.Context, run string) (string, error) {
	a.log(ctx, run)
	if a.recording {
		select {}
	}
	return run, nil
}

// runItem is slow only for the items of a list whose names have an exclamation mark.
func (a *App) runItem(ctx context.Context, run string) (string, error) {
	if strings.Contains(run, "!") {
		return a.runSlowly(ctx, run)
	}
	return a.run(ctx, run)
}

// task registers a task that passes its input, with its own name appended, to fn.
func (a *App) task(name string, fn sdk.Func[string, string], opts ...sdk.TaskOption) *sdk.Task[string, string] {
	return register(a, sdk.NewTask(name, func(ctx context.Context, in string) (string, error) {
		return fn(ctx, in+"."+name)
	}, opts...))
}

type ref = sdk.Ref[string]

func (a *App) workflow(name string, build func(in ref) ref) *sdk.Workflow[string, string] {
	return register(a, sdk.NewWorkflow(name, build))
}

func (a *App) add(cases ...Case) { a.Cases = append(a.Cases, cases...) }

func register[U sdk.Registrable](a *App, unit U) U {
	a.units = append(a.units, unit)
	return unit
}

// chain passes a value through tasks.
func chain(value ref, tasks ...*sdk.Task[string, string]) ref {
	for _, task := range tasks {
		value = sdk.Then(value, task)
	}
	return value
}

type submitter[In, Out any] interface {
	Submit(ctx context.Context, c *sdk.Client, in In, opts ...sdk.SubmitOption) (*sdk.Job[Out], error)
}

type starter = func(ctx context.Context, c *sdk.Client, name string) (string, error)

// submit starts a case with its name as the input.
func submit[Out any](unit submitter[string, Out], opts ...sdk.SubmitOption) starter {
	return func(ctx context.Context, c *sdk.Client, name string) (string, error) {
		return submitWith(unit, name, opts...)(ctx, c, name)
	}
}

// submitWith starts a case with the given input.
func submitWith[In, Out any](unit submitter[In, Out], in In, opts ...sdk.SubmitOption) starter {
	return func(ctx context.Context, c *sdk.Client, _ string) (string, error) {
		job, err := unit.Submit(ctx, c, in, append(opts, sdk.Retain(decade))...)
		if err != nil {
			return "", err
		}
		return job.ID(), nil
	}
}
