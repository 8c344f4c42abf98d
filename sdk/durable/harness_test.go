package durable_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	errDeclined = sdk.DeclareError("durable_test.declined", errors.New("declined"))

	anyway   = sdk.Answers{Repeat: []string{"*"}}
	sameKeys = sdk.Answers{SameKey: []string{"*"}}

	proceed = sdk.NewSignal[int]("proceed")
	double  = sdk.NewTask("double", func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	decline = sdk.NewTask("decline", func(context.Context, int) (int, error) { return 0, sdk.NoEffect(errDeclined) })
	// nap returns its input after that many minutes.
	nap = durable.Lenient("nap", func(ctx context.Context, minutes int) (int, error) {
		durable.Sleep(ctx, time.Duration(minutes)*time.Minute)
		return minutes, nil
	})
)

// world is a cluster in virtual time, and a record of side effects.
type world struct {
	*testing.T
	*sdktest.Cluster
	ctx context.Context

	mu      sync.Mutex
	effects []string
	keys    []string
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*24*time.Hour)
		defer cancel()
		test(&world{T: t, Cluster: sdktest.NewCluster(t, 1), ctx: ctx})
	})
}

func (w *world) serve(units ...sdk.Registrable) *sdktest.Worker {
	return w.StartWorker(sdk.WorkerConfig{}, append(units, double, decline, nap)...)
}

func (w *world) note(ctx context.Context, effect string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.effects, w.keys = append(w.effects, effect), append(w.keys, sdk.Key(ctx))
}

// step is a step whose effect is its name.
func (w *world) step(ctx context.Context, name string) {
	_, _ = durable.Step(ctx, name, func(ctx context.Context) (int, error) {
		w.note(ctx, name)
		return 1, nil
	})
}

// compensate registers a compensation for the next step, with an input that does not depend on its key.
func compensate[In, Out any](ctx context.Context, step string, task *sdk.Task[In, Out], in In) {
	durable.CompensateWithKey(ctx, step, task, func(string) In { return in })
}

// task returns a task whose effect is its name and its input.
func (w *world) task(name string) *sdk.Task[string, string] {
	return sdk.NewTask(name, func(ctx context.Context, in string) (string, error) {
		w.note(ctx, name+":"+in)
		return in, nil
	})
}

func (w *world) wantEffects(want string) {
	w.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := strings.Join(w.effects, " "); got != want {
		w.Errorf("the effects are %q, want %q", got, want)
	}
}

func (w *world) distinctKeys() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(slices.Compact(slices.Sorted(slices.Values(w.keys))))
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func submit[In, Out any](w *world, u sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption) *sdk.Job[Out] {
	w.Helper()
	job, err := u.Submit(w.ctx, w.Client(), in, opts...)
	w.must(err)
	return job
}

func wantResult[Out any](w *world, job *sdk.Job[Out], want Out) {
	w.Helper()
	if got, err := job.Await(w.ctx); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("the job returned %.200v, %v; want %.200v", fmt.Sprint(got), err, fmt.Sprint(want))
	}
}

// wantFailure returns the job's error, whose text must contain all parts.
func wantFailure[Out any](w *world, job *sdk.Job[Out], parts ...string) *sdk.JobError {
	w.Helper()
	got, err := job.Await(w.ctx)
	var failure *sdk.JobError
	if !errors.As(err, &failure) {
		w.Fatalf("the job returned %v, %v; want it to fail", got, err)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			w.Errorf("the error %q lacks %q", err, part)
		}
	}
	return failure
}

func (w *world) list(q *apiv1.ListJournalRequest) (page *apiv1.ListJournalResponse, err error) {
	err = w.Client().Call(w.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListJournal(ctx, q)
		if err == nil {
			page = res
		}
		return err
	})
	return page, err
}

func (w *world) journal(id string) *apiv1.ListJournalResponse {
	w.Helper()
	page, err := w.list(&apiv1.ListJournalRequest{Id: id, WithValues: true})
	w.must(err)
	return page
}

// wantJournal compares the entries of a job, written as kind:name:state.
func (w *world) wantJournal(id, want string) {
	w.Helper()
	var all []string
	for _, e := range w.journal(id).Entries {
		all = append(all, e.Kind+":"+e.Name+":"+e.State)
	}
	if got := strings.Join(all, " "); got != want {
		w.Errorf("the journal is %q, want %q", got, want)
	}
}

func (w *world) state(id string) string {
	w.Helper()
	status, err := w.Client().Status(w.ctx, id)
	w.must(err)
	return status.State
}

func (w *world) send(id string, n int) {
	w.Helper()
	w.must(proceed.Send(w.ctx, w.Client(), sdk.ToJob(id), n))
}
