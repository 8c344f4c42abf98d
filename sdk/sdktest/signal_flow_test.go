package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type stringRef = sdk.Ref[string]

// signalValue waits for a signal and returns its value.
func signalValue(after sdk.Anchor, s *sdk.Signal[string], opts ...sdk.WaitOption) stringRef {
	return sdk.Pick(sdk.AwaitSignal(after, s, opts...), func(r *sdk.Received[string]) *string { return &r.Value })
}

// slowEcho is a task that returns its input after d of virtual time.
func slowEcho(name string, d time.Duration) *sdk.Task[string, string] {
	return sdk.NewTask(name, func(ctx context.Context, in string) (string, error) {
		select {
		case <-time.After(d):
			return in, nil
		case <-ctx.Done():
			return "", ctx.Err()
		}
	})
}

func submitOrFail[In, Out any](t *testing.T, c *sdktest.Cluster, w *sdk.Workflow[In, Out], in In, opts ...sdk.SubmitOption) *sdk.Job[Out] {
	t.Helper()
	job, err := w.Submit(t.Context(), c.Client(), in, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return job
}

func sendOrFail(t *testing.T, c *sdktest.Cluster, s *sdk.Signal[string], job, value string, opts ...sdk.SignalOption) {
	t.Helper()
	if err := s.Send(t.Context(), c.Client(), sdk.ToJob(job), value, opts...); err != nil {
		t.Fatal(err)
	}
}

// Each nested workflow takes a minute, which must follow the hour of the step before it.
func TestNested_FirstStepStartsWhenTheWorkflowIsReached(t *testing.T) {
	type unit = *sdk.Workflow[string, string]
	sig := sdk.NewSignal[string]("answer")
	ask, echo := slowEcho("ask", time.Hour), slowEcho("echo", 0)
	yes := sdk.NewTask("yes", func(context.Context, string) (bool, error) { return true, nil })
	wait := sdk.NewWorkflow("wait", func(s stringRef) stringRef { return signalValue(s, sig, sdk.Within(time.Minute)) })
	inner := []unit{
		wait,
		sdk.NewWorkflow("twice-nested", func(s stringRef) stringRef { return sdk.Then(s, wait) }),
		sdk.NewWorkflow("delayed-wait", func(s stringRef) stringRef {
			return signalValue(s, sig, sdk.Delay(30*time.Second), sdk.Within(30*time.Second))
		}),
		sdk.NewWorkflow("race", func(s stringRef) stringRef {
			return sdk.FirstOf([]stringRef{signalValue(s, sig, sdk.Within(time.Minute)), sdk.Then(s, echo, sdk.Delay(time.Hour))})
		}),
		sdk.NewWorkflow("delay", func(s stringRef) stringRef { return sdk.Then(s, echo, sdk.Delay(time.Minute)) }),
		sdk.NewWorkflow("child", func(s stringRef) stringRef { return sdk.ThenJob(s, wait) }),
	}
	places := map[string]func(s stringRef, u unit) stringRef{
		"then":  func(s stringRef, u unit) stringRef { return sdk.Then(sdk.Then(s, ask), u) },
		"after": func(s stringRef, u unit) stringRef { return sdk.Then(s, u, sdk.After(sdk.Then(s, ask))) },
		"both": func(s stringRef, u unit) stringRef {
			return sdk.Then(sdk.Then(s, ask), u, sdk.After(sdk.Then(s, echo)))
		},
		"if":   func(s stringRef, u unit) stringRef { return sdk.If(sdk.Then(s, yes), sdk.Then(s, ask), u, echo) },
		"when": func(s stringRef, u unit) stringRef { return sdk.WhenOr(sdk.Then(s, yes), sdk.Then(s, ask), u, s) },
		"switch": func(s stringRef, u unit) stringRef {
			return sdk.Switch(s, sdk.Then(s, ask), echo, sdk.On("in", u))
		},
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		var all []sdk.Registrable
		var workflows []unit
		for place, build := range places {
			for _, u := range inner {
				w := sdk.NewWorkflow(place+"."+u.Name(), func(s stringRef) stringRef { return build(s, u) })
				all, workflows = append(all, w), append(workflows, w)
			}
		}
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 100}}, all...)
		var jobs []*sdk.Job[string]
		for _, w := range workflows {
			jobs = append(jobs, submitOrFail(t, c, w, "in"))
		}
		for i, job := range jobs {
			_, err := job.Await(t.Context())
			s, _ := job.Status(t.Context())
			if took := time.Duration(s.GetFinishedMs()-s.GetCreatedMs()) * time.Millisecond; err != nil || took.Round(time.Second) != time.Hour+time.Minute {
				t.Errorf("%s took %v: %v", workflows[i].Name(), took, err)
			}
		}
	})
}

func TestNested_DelayIsAppliedOnce(t *testing.T) {
	yes := sdk.NewTask("yes", func(context.Context, string) (bool, error) { return true, nil })
	inner := sdk.NewWorkflow("inner", func(s stringRef) stringRef { return sdk.WhenOr(sdk.Then(s, yes), s, slowEcho("echo", 0), s) })
	w := sdk.NewWorkflow("outer", func(s stringRef) stringRef { return sdk.Then(s, inner, sdk.Delay(time.Minute)) })
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, w)
		began := time.Now()
		if _, err := submitOrFail(t, c, w, "in").Await(t.Context()); err != nil || time.Since(began).Round(time.Second) != time.Minute {
			t.Errorf("took %v: %v", time.Since(began), err)
		}
	})
}

func TestSelect_HandlesEachSignalOnceInOrderOverAFailover(t *testing.T) {
	add, remove := sdk.NewSignal[string]("add"), sdk.NewSignal[string]("remove")
	type state struct {
		Log  string
		More bool
	}
	record := sdk.NewTask("record", func(_ context.Context, in sdk.Pair[state, string]) (state, error) {
		return state{in.First.Log + in.Second, in.Second != "."}, nil
	})
	w := sdk.NewWorkflow("select", func(s sdk.Ref[state]) sdk.Ref[state] {
		next := sdk.Then(sdk.Zip(s, sdk.FirstOf([]stringRef{
			sdk.Then(signalValue(s, add), slowEcho("on-add", time.Second)),
			sdk.Then(signalValue(s, remove), slowEcho("on-remove", time.Millisecond)),
		})), record)
		sdk.Again(s, sdk.Pick(next, func(s *state) *bool { return &s.More }), next)
		return next
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		c.StartWorker(sdk.WorkerConfig{}, w)
		job := submitOrFail(t, c, w, state{})
		const sent = "ARRAARA."
		for i, letter := range strings.Split(sent, "") {
			sendOrFail(t, c, map[bool]*sdk.Signal[string]{true: add, false: remove}[letter == "A"], job.ID(), letter)
			if i == 4 {
				c.KillLeader()
			}
		}
		if got, err := job.Await(t.Context()); err != nil || got.Log != sent {
			t.Errorf("handled %q, want %q: %v", got.Log, sent, err)
		}
	})
}

func TestSignal_SurvivesFailureAndRetry(t *testing.T) {
	sig := sdk.NewSignal[string]("answer")
	synctest.Test(t, func(t *testing.T) {
		broken := true
		ask := sdk.NewTask("ask", func(_ context.Context, in string) (string, error) {
			if broken {
				broken = false
				return "", sdk.Permanent(errors.New("broken"))
			}
			return in, nil
		})
		w := sdk.NewWorkflow("w", func(s stringRef) stringRef { return signalValue(sdk.Then(s, ask), sig, sdk.OrFail(time.Hour)) })
		c := sdktest.NewCluster(t, 1)
		job := submitOrFail(t, c, w, "in")
		sendOrFail(t, c, sig, job.ID(), "early", sdk.SignalKey("k"))
		c.StartWorker(sdk.WorkerConfig{}, w)
		if _, err := job.Await(t.Context()); err == nil {
			t.Fatal("the first attempt succeeded")
		}
		if s, err := job.Status(t.Context()); err != nil || s.BufferedSignals != 1 {
			t.Errorf("status %+v: %v", s, err)
		}
		if err := job.Retry(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := job.Await(t.Context()); got != "early" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// basket collects items until the signal "buy", whose handler takes a second.
func basket() (*sdk.Workflow[[]string, []string], *sdk.Signal[string]) {
	changed := sdk.NewSignal[string]("changed")
	type state struct {
		Items []string
		Open  bool
	}
	put := sdk.NewTask("put", func(ctx context.Context, in sdk.Pair[[]string, string]) (state, error) {
		if in.Second != "buy" {
			return state{append(in.First, in.Second), true}, nil
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
		return state{Items: in.First}, ctx.Err()
	})
	return sdk.NewWorkflow("basket", func(items sdk.Ref[[]string]) sdk.Ref[[]string] {
		next := sdk.Then(sdk.Zip(items, signalValue(items, changed)), put)
		all := sdk.Pick(next, func(s *state) *[]string { return &s.Items })
		sdk.Again(items, sdk.Pick(next, func(s *state) *bool { return &s.Open }), all)
		return all
	}), changed
}

func TestWithSignal_DuringTheLastStepStartsTheNextJob(t *testing.T) {
	w, changed := basket()
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, w)
		change := func(items ...string) (job *sdk.Job[[]string]) {
			for _, item := range items {
				job = submitOrFail(t, c, w, nil, sdk.Unique(sdk.UniqueConfig{Key: "7"}), sdk.WithSignal(changed, item))
			}
			return job
		}
		first := change("hat", "buy", "shoes")
		if got, err := first.Await(t.Context()); err != nil || !slices.Equal(got, []string{"hat"}) {
			t.Errorf("first basket %q: %v", got, err)
		}
		second := change("sock", "buy")
		if got, err := second.Await(t.Context()); err != nil || !slices.Equal(got, []string{"shoes", "sock"}) {
			t.Errorf("second basket %q: %v", got, err)
		}
		if s, err := first.Status(t.Context()); err != nil || s.NextJob != second.ID() {
			t.Errorf("status %+v does not name job %s: %v", s, second.ID(), err)
		}
	})
}

// On three nodes, a queued signal costs one log entry and waits for no timer.
func TestAgain_QueuedSignalCostsOneEntry(t *testing.T) {
	const queued = 100
	w, changed := basket()
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		job := submitOrFail(t, c, w, nil)
		for i := range queued {
			sendOrFail(t, c, changed, job.ID(), fmt.Sprint(i))
		}
		sendOrFail(t, c, changed, job.ID(), "buy")
		began, before := time.Now(), lastIndex(t, c)
		c.StartWorker(sdk.WorkerConfig{}, w)
		got, err := job.Await(t.Context())
		if err != nil || len(got) != queued {
			t.Fatalf("%d items: %v", len(got), err)
		}
		entries, took := lastIndex(t, c)-before, time.Since(began)-time.Second // virtual time, without "buy"
		if entries > queued+10 || took > queued*time.Second/300 {
			t.Errorf("%d signals took %d entries and %v", queued, entries, took)
		}
		t.Logf("%d entries, %v", entries, took)
	})
}
