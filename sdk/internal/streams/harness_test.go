package streams_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	text     = sdk.NewStream[string]("text")
	errFlaky = errors.New("flaky")
)

// world is a cluster in virtual time.
type world struct {
	*testing.T
	*sdktest.Cluster
	ctx context.Context
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		test(&world{t, sdktest.NewCluster(t, 1), ctx})
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

// say appends values to the top-level job.
func (w *world) say(ctx context.Context, values ...string) {
	for _, v := range values {
		if err := text.Append(ctx, v); err != nil {
			w.Errorf("append %q: %v", v, err)
		}
	}
}

// step is a step that says its name.
func (w *world) step(ctx context.Context, name string) {
	_, _ = durable.Step(ctx, name, func(ctx context.Context) (int, error) {
		w.say(ctx, name)
		return 0, nil
	})
}

// start submits a job, and returns a reader of its stream.
func start[In, Out any](w *world, unit sdk.Submittable[In, Out], in In, others ...sdk.Registrable) *reader {
	w.Helper()
	w.StartWorker(sdk.WorkerConfig{}, append(others, unit.(sdk.Registrable))...)
	job, err := unit.Submit(w.ctx, w.Client(), in)
	w.must(err)
	return w.reader(job.ID())
}

type reader struct {
	*world
	job, cursor string
	parts       map[uint64]string
}

func (w *world) reader(job string) *reader {
	return &reader{world: w, job: job, parts: map[uint64]string{}}
}

// read follows the stream from the reader's cursor to its end.
func (r *reader) read() (all string, end sdk.State) {
	for e, err := range text.Follow(r.ctx, r.Client(), r.job, r.cursor) {
		if err != nil {
			return err.Error(), ""
		}
		r.parts[e.ID] += strings.Join(e.Values, "")
		for _, id := range e.Withdrawn {
			delete(r.parts, id)
		}
		r.cursor = e.Cursor
		end = e.End
	}
	for _, id := range slices.Sorted(maps.Keys(r.parts)) {
		all += r.parts[id]
	}
	return all, end
}

// want checks the text that r ends up with, and that of a reader that starts afterwards.
func (r *reader) want(want string, state sdk.State) {
	r.Helper()
	for i, one := range []*reader{r, r.reader(r.job)} {
		if got, end := one.read(); got != want || end != state {
			r.Errorf("reader %d has %.200q (%d bytes) and %s, want %.200q (%d) and %s",
				i, got, len(got), end, want, len(want), state)
		}
	}
}
