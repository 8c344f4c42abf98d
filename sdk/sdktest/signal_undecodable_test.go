package sdktest_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// The signal "plan" has two types here, so the leader rejects no value for it.
var (
	planName   = sdk.NewSignal[string]("plan")
	planNumber = sdk.NewSignal[int]("plan")
	planQuit   = sdk.NewSignal[string]("plan.quit")
)

// signalScene is one job on a cluster in virtual time.
type signalScene struct {
	*testing.T
	cluster *sdktest.Cluster
	worker  *sdktest.Worker
	job     *sdk.Job[string]
}

type signalReceiver interface {
	sdk.Registrable
	Submit(context.Context, *sdk.Client, string, ...sdk.SubmitOption) (*sdk.Job[string], error)
}

func playSignals(t *testing.T, name string, unit signalReceiver, play func(*signalScene)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := &signalScene{T: t, cluster: sdktest.NewCluster(t, 1)}
			s.worker = s.cluster.StartWorker(sdk.WorkerConfig{}, unit)
			var err error
			s.job, err = unit.Submit(t.Context(), s.cluster.Client(), "in", sdk.JobKey("key"))
			s.settle(err)
			play(s)
		})
	})
}

// settle lets the job react to a call that has returned err.
func (s *signalScene) settle(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
	time.Sleep(3 * time.Second)
}

func (s *signalScene) send[T any](signal *sdk.Signal[T], v T, opts ...sdk.SignalOption) {
	s.Helper()
	s.settle(signal.Send(s.Context(), s.cluster.Client(), sdk.ToJob(s.job.ID()), v, opts...))
}

func (s *signalScene) deploy(unit sdk.Registrable) {
	s.Helper()
	s.cluster.StartWorker(sdk.WorkerConfig{}, unit)
	s.settle(s.worker.Stop())
}

func (s *signalScene) wantResult(want string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 2*time.Minute)
	defer cancel()
	if got, err := s.job.Await(ctx); got != want || err != nil {
		s.Fatalf("the job returned %q and %v, want %q", got, err, want)
	}
}

// wantShown checks that both the job's status and its explanation have a text.
func (s *signalScene) wantShown(text string) {
	s.Helper()
	status, err := s.job.Status(s.Context())
	if err != nil || !strings.Contains(fmt.Sprint(status), text) {
		s.Errorf("the status lacks %q: %v, %v", text, status, err)
	}
	why, err := s.cluster.Client().Explain(s.Context(), s.job.ID())
	if err != nil || !strings.Contains(fmt.Sprint(why), text) {
		s.Errorf("the explanation lacks %q: %v, %v", text, why, err)
	}
}

func planText[T any](name string) *sdk.Task[sdk.Received[T], string] {
	return sdk.NewTask(name, func(_ context.Context, r sdk.Received[T]) (string, error) {
		if r.TimedOut {
			return "timeout", nil
		}
		return fmt.Sprint(r.Value), nil
	})
}

// planReceivers returns each form of a job that returns one signal's value, or "timeout" after a
// minute.
func planReceivers[T any](plan *sdk.Signal[T]) map[string]signalReceiver {
	return map[string]signalReceiver{
		"Receive": durable.Define("f", func(ctx context.Context, _ string) (string, error) {
			v, err := durable.Receive(ctx, plan, time.Minute)
			if errors.Is(err, durable.ErrTimeout) {
				return "timeout", nil
			}
			return fmt.Sprint(v), err
		}),
		"First": durable.Define("f", func(ctx context.Context, _ string) (string, error) {
			next := durable.Next(ctx, plan)
			if durable.First(ctx, durable.After(ctx, time.Minute), next) == 0 {
				return "timeout", nil
			}
			r, err := next.Get(ctx)
			return fmt.Sprint(r.Value), err
		}),
		"graph": sdk.NewWorkflow("w", func(in stringRef) stringRef {
			return sdk.Then(sdk.AwaitSignal(in, plan, sdk.Within(time.Minute)), planText[T]("text"))
		}),
		"select": sdk.NewWorkflow("w", func(in stringRef) stringRef {
			return sdk.FirstOf([]stringRef{
				sdk.Then(sdk.AwaitSignal(in, plan), planText[T]("text")),
				sdk.Then(sdk.AwaitSignal(in, planQuit, sdk.Within(time.Minute)), planText[string]("quit")),
			})
		}),
	}
}

// collectPlans returns the values of the signals before planQuit.
func collectPlans[T any](plan *sdk.Signal[T]) signalReceiver {
	return durable.Define("f", func(ctx context.Context, _ string) (all string, err error) {
		for {
			next := durable.Next(ctx, plan)
			if durable.First(ctx, next, durable.Next(ctx, planQuit)) == 1 {
				return all, nil
			}
			r, err := next.Get(ctx)
			if err != nil {
				return "", err
			}
			all += fmt.Sprint(r.Value, ";")
		}
	})
}

func TestUndecodableSignal_InALoop(t *testing.T) {
	unit := collectPlans(planName)
	lenient := collectPlans(sdk.NewSignal[any]("plan"))
	playSignals(t, "never overtakes a later one", unit, func(s *signalScene) {
		s.send(planNumber, 1)
		s.send(planName, "a")
		s.send(planNumber, 2)
		s.send(planNumber, 3, sdk.SignalKey("k"))
		s.send(planNumber, 3, sdk.SignalKey("k"))
		s.deploy(lenient)
		s.send(planNumber, 3, sdk.SignalKey("k"))
		s.wantShown("set aside")
		s.send(planQuit, "")
		s.wantResult("a;2;3;")
	})
	playSignals(t, "within a batch", unit, func(s *signalScene) {
		s.settle(s.worker.Stop())
		s.send(planName, "a")
		s.send(planName, "b")
		s.send(planNumber, 1)
		s.send(planName, "c")
		s.send(planQuit, "")
		s.cluster.StartWorker(sdk.WorkerConfig{}, unit)
		s.wantResult("a;b;c;")
	})
	playSignals(t, "a request is rejected", unit, func(s *signalScene) {
		ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
		defer cancel()
		to := sdk.ToJob(s.job.ID())
		_, err := sdk.NewRequest[int, int]("plan").Call(ctx, s.cluster.Client(), to, 1, sdk.SignalKey("k"))
		if _, rejected := errors.AsType[*sdk.RejectedError](err); !rejected {
			s.Fatalf("got %v, want a rejection", err)
		}
		s.deploy(lenient)
		_, err = sdk.NewRequest[string, int]("plan").Call(ctx, s.cluster.Client(), to, "a", sdk.SignalKey("k"))
		if !errors.Is(err, sdk.ErrOutcomeUnknown) { // the function never replies
			s.Fatalf("the corrected request got %v, want no outcome", err)
		}
		s.send(planQuit, "")
		s.wantResult("a;")
	})
	playSignals(t, "a misspelled name is shown", unit, func(s *signalScene) {
		s.send(sdk.NewSignal[string]("quitt"), "")
		s.wantShown("quitt")
	})
}

func TestUndecodableSignal_InAGraph(t *testing.T) {
	var refunds atomic.Int32
	refund := sdk.NewTask("refund", func(context.Context, sdk.Undo[string, string]) (int32, error) {
		return refunds.Add(1), nil
	})
	charge := sdk.WithUndo(slowEcho("charge", 0), refund)
	concat := sdk.NewTask("concat", func(_ context.Context, p sdk.Pair[string, string]) (string, error) {
		return p.First + p.Second, nil
	})
	playSignals(t, "two readers", sdk.NewWorkflow("w", func(in stringRef) stringRef {
		plan := signalValue(sdk.Then(in, charge), planName)
		return sdk.Then(sdk.Zip(sdk.Then(plan, slowEcho("a", 0)), sdk.Then(plan, slowEcho("b", 0))), concat)
	}), func(s *signalScene) {
		s.send(planNumber, 7)
		s.send(planName, "x")
		s.wantResult("xx")
	})
	playSignals(t, "two signals", sdk.NewWorkflow("w", func(in stringRef) stringRef {
		return sdk.Then(sdk.Zip(signalValue(in, planQuit), signalValue(in, planName)), concat)
	}), func(s *signalScene) {
		s.send(planQuit, "q")
		s.send(planNumber, 7)
		s.send(planName, "x")
		s.wantResult("qx")
	})
	playSignals(t, "a race was decided on it", decidedRace(charge, planName), func(s *signalScene) {
		s.send(planNumber, 7)
		s.wantShown("does not fit")
		s.deploy(decidedRace(charge, planNumber))
		s.wantResult("7")
	})
	if n := refunds.Load(); n != 0 {
		t.Errorf("got %d refunds, want none", n)
	}
}

func decidedRace[T any](charge *sdk.Task[string, string], plan *sdk.Signal[T]) signalReceiver {
	return sdk.NewWorkflow("w", func(in stringRef) stringRef {
		paid := sdk.Then(in, charge)
		other := sdk.NewSignal[T]("plan.other")
		waits := []sdk.Ref[sdk.Received[T]]{sdk.AwaitSignal(paid, plan), sdk.AwaitSignal(paid, other)}
		return sdk.Then(sdk.FirstOf(waits), planText[T]("text"), sdk.NoRetry())
	})
}

func TestSignal_OfAnotherKindIsRejected(t *testing.T) {
	name := "plan." + rand.Text() // the worker must know only one type
	unit := planReceivers(sdk.NewSignal[string](name))["Receive"]
	playSignals(t, "every sender", unit, func(s *signalScene) {
		ctx := s.Context()
		client := s.cluster.Client()
		wrong := sdk.NewSignal[int](name)
		_, started := unit.Submit(ctx, client, "", sdk.WithSignal(wrong, 1))
		link := sdk.Link[int]{For: "ann", Answers: []sdk.Answer[int]{{Label: "1"}}}
		_, linked := wrong.Link(ctx, client, s.job.ID(), link)
		for sender, err := range map[string]error{
			"ToJob":      wrong.Send(ctx, client, sdk.ToJob(s.job.ID()), 1),
			"ToJobKey":   wrong.Send(ctx, client, sdk.ToJobKey("key"), 1),
			"WithSignal": started,
			"Link":       linked,
		} {
			if !errors.Is(err, sdk.ErrInvalid) {
				s.Errorf("%s: got %v, want ErrInvalid", sender, err)
			}
		}
		s.send(sdk.NewSignal[*int](name), nil)
		s.wantResult("")
	})
}
