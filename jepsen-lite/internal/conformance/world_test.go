//go:build full && unix

package conformance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// world is the setting of one scenario with one driver. The suite submits and inspects jobs with a
// Go client of its own, and learns what handlers do from their event files.
type world struct {
	*testing.T
	driver    driver
	prefix    string // of its tasks; no other scenario uses it
	namespace string
	dir       string
	nodes     *nodes
	api       *sdk.Client

	// These apply to the driver processes that start next.
	env          map[string]string
	lease, drain time.Duration
	slots        int

	ctx    context.Context // canceled when a worker exits unexpectedly
	cancel context.CancelCauseFunc
}

const slots = 4 // of a worker, unless its scenario sets another number

var worlds atomic.Int64

func newWorld(t *testing.T, d driver, c *nodes) *world {
	w := &world{
		T: t, driver: d, prefix: fmt.Sprint("s", worlds.Add(1)), namespace: "default", dir: t.TempDir(),
		env: map[string]string{}, lease: time.Minute, drain: 2 * *waitLimit, slots: slots,
	}
	if d.has(namespaces) {
		w.namespace = w.prefix
	}
	w.ctx, w.cancel = context.WithCancelCause(t.Context())
	w.use(c)
	return w
}

// use moves the scenario to another cluster.
func (w *world) use(c *nodes) *nodes {
	w.nodes = c
	w.api = c.client(w.T, w.namespace)
	w.env["FANFOLD_ADDR"] = c.addresses()
	if len(c.layout) == 1 { // so that both forms of an address occur
		w.env["FANFOLD_ADDR"] = "http://" + c.addresses()
	}
	return c
}

func (w *world) must(err error) {
	w.Helper()
	must(w.T, err)
}

// limited returns the context for one wait.
func (w *world) limited() context.Context {
	ctx, cancel := context.WithTimeout(w.ctx, *waitLimit)
	w.Cleanup(cancel)
	return ctx
}

func (w *world) eventually(what string, done func() bool) {
	w.Helper()
	if ctx := w.limited(); !child.Poll(ctx, done) {
		w.Fatalf("waiting until %s: %v", what, context.Cause(ctx))
	}
}

// submit submits a JSON document to one of the driver's tasks, with one attempt by default.
func (w *world) submit(task, input string, opts ...sdk.SubmitOption) string {
	w.Helper()
	declared := sdk.Declare[json.RawMessage, json.RawMessage](w.prefix+"."+task, sdk.NoRetry())
	job, err := declared.Submit(w.limited(), w.api, json.RawMessage(input), opts...)
	w.must(err)
	return job.ID()
}

// await returns a job's result, or its error if it has not succeeded.
func (w *world) await(job string) (string, *sdk.JobError) {
	w.Helper()
	result, err := w.api.AwaitRaw(w.limited(), job)
	var failure *sdk.JobError
	if err != nil && !errors.As(err, &failure) {
		w.Fatalf("the job does not finish: %v", err)
	}
	return string(result), failure
}

func (w *world) wantResult(job, want string) {
	w.Helper()
	if got, failure := w.await(job); failure != nil {
		w.Fatalf("%.500v, want the result %.100s", failure, want)
	} else if !sameJSON(want, got) {
		w.Errorf("the result is %.200s, want %.200s", got, want)
	}
}

func (w *world) wantFailure(job string) *sdk.JobError {
	w.Helper()
	got, failure := w.await(job)
	if failure == nil || failure.State != sdk.Failure {
		w.Fatalf("the job has not failed: result %.100s, error %v", got, failure)
	}
	return failure
}

// wantWorking checks that the worker still takes tasks.
func (w *world) wantWorking() {
	w.Helper()
	w.wantResult(w.submit("echo", `"next"`), `"next"`)
}

// sessions returns the open sessions of the scenario's workers.
func (w *world) sessions() (found []*apiv1.Worker) {
	w.must(w.api.Call(w.limited(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListWorkers(ctx, &apiv1.ListWorkersRequest{Namespace: w.namespace})
		if err == nil {
			found = res.Workers
		}
		return err
	}))
	return slices.DeleteFunc(found, func(s *apiv1.Worker) bool {
		return !slices.ContainsFunc(s.Kinds, func(k *apiv1.TaskKind) bool { return k.Name == w.prefix+".echo" })
	})
}

// action is the input of the task act.
type action struct {
	ID   string `json:"id"`
	Do   string `json:"do"`
	N    int    `json:"n"`
	Text string `json:"text"`
}

// An actJob is a job of the task act, and the event file of its handler.
type actJob struct {
	w        *world
	id, name string
}

var actions atomic.Int64

func (w *world) act(a action, opts ...sdk.SubmitOption) *actJob {
	w.Helper()
	a.ID = fmt.Sprint(a.Do, actions.Add(1))
	return &actJob{w, w.submit("act", marshal(a), opts...), a.ID}
}

// started submits an action and waits for its handler.
func (w *world) started(do string, opts ...sdk.SubmitOption) *actJob {
	w.Helper()
	j := w.act(action{Do: do}, opts...)
	j.awaitEvents("start")
	return j
}

func (j *actJob) events() []string {
	text, _ := os.ReadFile(filepath.Join(j.w.dir, j.name)) // it does not exist before the first event
	lines := strings.Split(string(text), "\n")
	return lines[:len(lines)-1]
}

// awaitEvents waits until the handlers have recorded that many events, and compares them.
func (j *actJob) awaitEvents(want ...string) {
	j.w.Helper()
	j.w.eventually(fmt.Sprintf("%s has the events %q", j.name, want), func() bool { return len(j.events()) >= len(want) })
	if got := j.events()[:len(want)]; !slices.Equal(got, want) {
		j.w.Fatalf("%s has the events %q, want %q", j.name, got, want)
	}
}

func (j *actJob) wantEvents(want ...string) {
	j.w.Helper()
	if got := j.events(); !slices.Equal(got, want) {
		j.w.Errorf("%s has the events %q, want %q", j.name, got, want)
	}
}

// letFinish lets a handler that holds return.
func (j *actJob) letFinish() {
	j.w.must(os.WriteFile(filepath.Join(j.w.dir, j.name+".go"), nil, 0o600))
}

func (j *actJob) finish() {
	j.w.Helper()
	j.letFinish()
	j.w.wantResult(j.id, marshal(j.name))
}

// wantAttempts checks the states in the job's attempt history, which may lag behind its result.
func (j *actJob) wantAttempts(want ...string) {
	j.w.Helper()
	var got []string
	j.w.eventually("the history of "+j.name+" is complete", func() bool {
		got = nil
		for a, err := range j.w.api.Attempts(j.w.limited(), j.id, sdk.AttemptFilter{}) {
			j.w.must(err)
			got = append(got, a.State)
		}
		return len(got) > 0 && !slices.Contains(got, "STARTED")
	})
	if !slices.Equal(got, want) {
		j.w.Errorf("%s has the attempts %q, want %q", j.name, got, want)
	}
}

// wantOneRun checks that a job which has succeeded was neither interrupted nor repeated.
func (j *actJob) wantOneRun() {
	j.w.Helper()
	j.wantEvents("start")
	j.wantAttempts("SUCCESS")
}

func attempts(n int) sdk.SubmitOption {
	return sdk.Retry(sdk.RetryPolicy{MaxAttempts: n, First: 10 * time.Millisecond})
}

func marshal(v any) string {
	doc, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(doc)
}
