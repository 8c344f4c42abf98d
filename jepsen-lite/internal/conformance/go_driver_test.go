//go:build full && unix

package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
)

// The Go driver is this test binary, started with goDriverArgument.
const goDriverArgument = "go-driver"

func runGoDriver(role string) (exitCode int) {
	cfg := sdk.FromEnv()
	cfg.Namespace = os.Getenv("CONFORMANCE_NAMESPACE")
	client, err := sdk.NewClient(cfg)
	switch {
	case err != nil:
	case role == "worker":
		err = goWorker(client)
	default:
		err = goClient(client)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func goWorker(client *sdk.Client) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	setting := func(name string) int {
		n, _ := strconv.Atoi(os.Getenv("CONFORMANCE_" + name)) // the suite has written it
		return n
	}
	worker := sdk.NewWorker(client, sdk.WorkerConfig{
		Queues:       map[string]int{"default": setting("SLOTS")},
		LeaseTTL:     time.Duration(setting("LEASE_MS")) * time.Millisecond,
		DrainTimeout: time.Duration(setting("DRAIN_MS")) * time.Millisecond,
	})
	prefix := os.Getenv("CONFORMANCE_PREFIX")
	worker.Register(sdk.NewTask(prefix+".echo", func(_ context.Context, in any) (any, error) { return in, nil }), sdk.NewTask(prefix+".act", goAct))
	if err := worker.Run(ctx); err != nil || os.Getenv("CONFORMANCE_LINGER") == "" {
		return err
	}
	err := client.Close()
	action{ID: "worker"}.record("stopped")
	time.Sleep(time.Hour)
	return err
}

type declined struct {
	Limit int `json:"limit"`
}

func (e *declined) Error() string { return "the card was declined" }

func init() { sdk.DeclareErrorType[*declined]("card_declined") }

func goAct(ctx context.Context, a action) (any, error) {
	a.record("start")
	info := sdk.Info(ctx)
	switch a.Do {
	case "info":
		return map[string]any{"job": info.Job, "attempt": info.Attempt, "key": sdk.Key(ctx), "headers": sdk.Headers(ctx)}, nil
	case "fail":
		if info.Attempt <= a.N {
			return nil, errors.New(a.Text)
		}
		return info.Attempt, nil
	case "later":
		return nil, sdk.RetryAfter(errors.New(a.Text), time.Duration(a.N)*time.Millisecond)
	case "permanent":
		return nil, sdk.Permanent(errors.New(a.Text))
	case "declared":
		return nil, &declined{a.N}
	case "odd":
		if a.N < len(goOddOutcomes) {
			return goOddOutcomes[a.N]()
		}
		return "none", nil
	case "block":
		runtime.GOMAXPROCS(1)
		for began := time.Now(); time.Since(began) < time.Duration(a.N)*time.Millisecond; {
		}
		return a.ID, nil
	case "occupy":
		if err := (action{ID: "occupy"}).hold(ctx); err != nil {
			return nil, err
		}
		a.record("blocked")
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		ctx = context.WithoutCancel(ctx)
	case "large":
		return strings.Repeat("x", a.N), nil
	case "submit":
		job, err := sdk.Declare[string, string](os.Getenv("CONFORMANCE_PREFIX")+".echo").Submit(ctx, sdk.ClientOf(ctx), a.Text)
		if err != nil {
			return nil, err
		}
		return job.Await(ctx)
	case "report":
		sdk.Progress(ctx, 1, 2, a.Text)
		sdk.Log(ctx).Info(a.Text)
	case "noEffect":
		return nil, sdk.NoEffect(errors.New(a.Text))
	case "swallow":
		_ = a.hold(ctx) // its error is the stop
		return a.ID, nil
	case "ignore":
		ctx = context.WithoutCancel(ctx)
	}
	return a.ID, a.hold(ctx)
}

var goOddOutcomes = []func() (any, error){
	func() (any, error) { return math.NaN(), nil },
	func() (any, error) { return []float64{math.Inf(1)}, nil },
	func() (any, error) { return make(chan int), nil },
	func() (any, error) { return json.RawMessage("{"), nil },
	func() (any, error) { m := map[string]any{}; m["m"] = m; return m, nil },
	func() (any, error) { return nil, errors.New("") },
	func() (any, error) { return nil, errors.New("bad \xff") },
	func() (any, error) { return nil, errors.New(strings.Repeat("é", 1<<20)) },
	func() (any, error) { return nil, (*fs.PathError)(nil) },
	func() (any, error) { return nil, context.Canceled },
	func() (any, error) { panic(nil) },
	func() (any, error) { runtime.Goexit(); return nil, nil },
}

func (a action) file() string { return filepath.Join(os.Getenv("CONFORMANCE_DIR"), a.ID) }

func (a action) record(event string) {
	f, err := os.OpenFile(a.file(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	defer f.Close()
	fmt.Fprintln(f, event)
}

func (a action) hold(ctx context.Context) error {
	for ctx.Err() == nil {
		if _, err := os.Stat(a.file() + ".go"); err == nil {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	cause := context.Cause(ctx)
	for reason, err := range map[string]error{
		"timeout": context.DeadlineExceeded, "canceled": sdk.ErrJobCanceled, "shutdown": sdk.ErrDraining, "lost": sdk.ErrLeaseLost,
	} {
		if errors.Is(cause, err) {
			a.record("stop " + reason)
		}
	}
	return cause
}

func goClient(client *sdk.Client) error {
	for requests := json.NewDecoder(os.Stdin); ; {
		var q request
		if err := requests.Decode(&q); err == io.EOF {
			return client.Close()
		} else if err != nil {
			return err
		}
		r, err := goCall(client, q)
		if err != nil {
			r = response{Error: goError(err)}
		}
		fmt.Println(marshal(r))
	}
}

func goCall(client *sdk.Client, q request) (r response, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if q.Op == "cancel" {
		return r, client.Cancel(ctx, q.ID, "")
	}
	var input any = q.Input
	if q.Op == "result" || q.Op == "relay" {
		if input, err = sdk.Declare[any, any]("any").Attach(client, q.ID).Await(ctx); err != nil || q.Op == "result" {
			return response{Result: json.RawMessage(marshal(input))}, err
		}
	}
	if !dag.ValidName(q.Task) { // Declare would panic, because a Go program's names are constants
		return r, sdk.ErrInvalid
	}
	task := sdk.Declare[any, any](q.Task)
	if q.Op == "schedule" {
		return r, task.Schedule(ctx, client, input, sdk.Schedule{Name: q.ID, Cron: q.Cron})
	}
	if q.Op == "limit" {
		hourly := sdk.Limit{Scope: sdk.LimitTask, Name: q.Task, Kind: sdk.LimitWindow, N: 1, Period: time.Hour}
		return r, client.SetLimit(ctx, hourly)
	}
	if q.Op == "bulk" {
		var inputs []any
		for _, in := range q.Inputs {
			inputs = append(inputs, in)
		}
		jobs, err := sdk.SubmitBatch(ctx, client, task, inputs)
		if err != nil {
			return r, err
		}
		for _, job := range jobs {
			r.IDs = append(r.IDs, job.ID())
		}
		return r, nil
	}
	var opts []sdk.SubmitOption
	if q.DelayMS != 0 {
		opts = append(opts, sdk.RunIn(time.Duration(q.DelayMS)*time.Millisecond))
	}
	if q.Priority != nil {
		opts = append(opts, sdk.Priority(*q.Priority))
	}
	if q.Key != "" {
		opts = append(opts, sdk.JobKey(q.Key))
	}
	job, err := task.Submit(ctx, client, input, opts...)
	if err != nil {
		return r, err
	}
	return response{ID: job.ID()}, nil
}

func goError(err error) *callError {
	e := &callError{Message: err.Error()}
	var job *sdk.JobError
	var api *sdk.APIError
	switch {
	case errors.Is(err, sdk.ErrJobCanceled):
		e.Code = "JOB_CANCELED"
	case errors.As(err, &job):
		e.Code, e.Type, e.Details = "JOB_FAILED", job.Type, json.RawMessage(marshal(job.Details))
	case errors.As(err, &api):
		e.Code = api.Code
	case errors.Is(err, sdk.ErrInvalid):
		e.Code = "INVALID"
	}
	return e
}
