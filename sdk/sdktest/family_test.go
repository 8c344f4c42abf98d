package sdktest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type text = sdk.Ref[string]

// shout fails on the input "bad", and never returns on "slow".
var shout = sdk.NewTask("shout", func(ctx context.Context, s string) (string, error) {
	switch s {
	case "bad":
		return "", errors.New("cannot shout")
	case "slow":
		<-ctx.Done()
		return "", ctx.Err()
	}
	return strings.ToUpper(s), nil
}, sdk.NoRetry())

func shouting(s text) text { return sdk.Then(s, shout) }

var planShout = sdk.NewTask("plan", func(_ context.Context, s string) (sdk.Plan[string], error) {
	return sdk.Build("planned", s, shouting)
})

func TestChildFailures_AreCaughtOrTolerated(t *testing.T) {
	child := sdk.NewWorkflow("child", shouting, sdk.JobTimeout(time.Minute))
	outcome := func(s sdk.Settled[string]) string {
		switch {
		case s.Error == nil:
			return s.Value
		case s.Error.Type == "fanfold.Timeout":
			return "timeout"
		}
		return s.Error.Type + ": " + s.Error.Message
	}
	inputs, want := []string{"a", "bad", "slow"}, []string{"A", "*errors.errorString: cannot shout", "timeout"}

	for name, build := range map[string]func(text) sdk.Ref[sdk.Settled[string]]{
		"ThenJobSettled": func(s text) sdk.Ref[sdk.Settled[string]] { return sdk.ThenJobSettled(s, child) },
		// The branch that is never taken has the worker register the planned task.
		"ExpandSettled": func(s text) sdk.Ref[sdk.Settled[string]] {
			return sdk.ExpandSettled(sdk.WhenOr(sdk.Const(s, false), s, shout, s), planShout, sdk.JobTimeout(time.Minute))
		},
	} {
		w := sdk.NewWorkflow("parent", build)
		for i, in := range inputs {
			if got := outcome(sdktest.Run(t, w, in)); got != want[i] {
				t.Errorf("%s(%s) = %s, want %s", name, in, got, want[i])
			}
		}
	}

	var got []string
	for _, s := range sdktest.Run(t, sdk.NewWorkflow("parent", func(l sdk.Ref[[]string]) sdk.Ref[[]sdk.Settled[string]] {
		return sdk.EachJobSettled(l, child)
	}), inputs) {
		got = append(got, outcome(s))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("EachJobSettled: %s", diff)
	}

	tolerant := sdk.NewWorkflow("parent", func(l sdk.Ref[[]string]) sdk.Ref[[]string] { return sdk.EachJob(l, child, sdk.Tolerate(2)) })
	if diff := cmp.Diff([]string{"A"}, sdktest.Run(t, tolerant, inputs)); diff != "" {
		t.Errorf("Tolerate: %s", diff)
	}
	if _, err := sdktest.Try(t, tolerant, []string{"bad", "bad", "bad"}); !errors.Is(err, sdk.ErrJobFailed) || !strings.Contains(err.Error(), "cannot shout") {
		t.Errorf("one failure too many: %v", err)
	}
}

func TestEachJob_RejectsTheOptionsOfEach(t *testing.T) {
	child := sdk.NewWorkflow("child", shouting)
	for _, o := range []sdk.EachJobOption{sdk.RunAll(), sdk.Need(1), sdk.Tolerate(1), sdk.JobTimeout(0)} {
		err := sdk.Check("parent", func(l sdk.Ref[[]string]) sdk.Ref[[]sdk.Settled[string]] { return sdk.EachJobSettled(l, child, o) })
		if err == nil || !strings.Contains(err.Error(), "family_test.go") {
			t.Errorf("got %v, want an error with its source line", err)
		}
	}
}

func TestQueue_HoldsForCompensationChildrenAndPlans(t *testing.T) {
	var mu sync.Mutex
	ranIn := map[string]string{}
	note := func(ctx context.Context, name string) {
		mu.Lock()
		defer mu.Unlock()
		ranIn[name] = sdk.Info(ctx).Queue
	}
	task := func(name string, undoOptions ...sdk.TaskOption) *sdk.Task[string, string] {
		return sdk.WithUndo(
			sdk.NewTask(name, func(ctx context.Context, s string) (string, error) { note(ctx, name); return s, nil }),
			sdk.NewTask("un"+name, func(ctx context.Context, _ sdk.Undo[string, string]) (string, error) {
				note(ctx, "un"+name)
				return "", nil
			}, undoOptions...))
	}
	only := func(task *sdk.Task[string, string], opts ...sdk.WorkflowOption) *sdk.Workflow[string, string] {
		return sdk.NewWorkflow(task.Name(), func(s text) text { return sdk.Then(s, task) }, opts...)
	}
	planned := only(task("planned"))
	plan := sdk.NewTask("plan", func(_ context.Context, s string) (sdk.Plan[string], error) {
		return sdk.Build("plan", s, func(s text) text { return sdk.ThenJob(s, planned) })
	})
	middle := sdk.NewWorkflow("middle", func(s text) text { return sdk.Expand(sdk.ThenJob(s, only(task("deep"))), plan) })
	w := sdk.NewWorkflow("top", func(s text) text {
		s = sdk.Then(sdk.Then(s, task("own")), task("refund", sdk.Queue("special")))
		s = sdk.ThenJob(sdk.Then(s, only(task("inline"))), middle)
		return sdk.Then(sdk.ThenJob(s, only(task("gpu"), sdk.Queue("special"))), shout)
	}, sdk.Queue("orders"))

	for queue, opts := range map[string][]sdk.SubmitOption{"orders": nil, "eu": {sdk.Queue("eu")}} {
		synctest.Test(t, func(t *testing.T) {
			clear(ranIn)
			c := sdktest.NewCluster(t, 1)
			c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 2, "orders": 2, "eu": 2, "special": 2}}, w, planned)
			job, err := w.Submit(t.Context(), c.Client(), "bad", opts...)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := job.Await(t.Context()); !errors.Is(err, sdk.ErrJobFailed) {
				t.Fatal(err)
			}
			want := map[string]string{"refund": queue, "unrefund": "special", "gpu": "special", "ungpu": "special"}
			for _, name := range []string{"own", "inline", "deep", "planned"} {
				want[name], want["un"+name] = queue, queue
			}
			mu.Lock()
			defer mu.Unlock()
			if diff := cmp.Diff(want, ranIn); diff != "" {
				t.Errorf("queue %s (-want +got):\n%s", queue, diff)
			}
		})
	}
}

func TestThenJob_IsAJobOfItsOwn(t *testing.T) {
	double := sdk.NewTask("double", func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, sdk.Permanent(errors.New("negative"))
		}
		return 2 * n, nil
	})
	inner := sdk.NewWorkflow("inner", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, double), double) })
	outer := sdk.NewWorkflow("outer", func(n sdk.Ref[int]) sdk.Ref[int] {
		return sdk.ThenJob(sdk.ThenJob(n, inner), inner, sdk.Detached())
	})
	if n := sdktest.Run(t, outer, 1); n != 16 {
		t.Errorf("got %d", n)
	}
	if _, err := sdktest.Try(t, outer, -1); !errors.Is(err, sdk.ErrJobFailed) {
		t.Errorf("got %v", err)
	}
}
