package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var skipBasicFaults = sdktest.SkipFaults("crash", "retry", "fail", "cancel", "cancel-before", "redrive")

func anyOutcome() sdktest.Scenario[int] {
	return sdktest.Scenario[int]{Check: func(int, error) error { return nil }}
}

func wantLogged(t *testing.T, log string, want bool, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		if regexp.MustCompile(pattern).MatchString(log) != want {
			t.Errorf("want a match of %q to be %v in:\n%s", pattern, want, log)
		}
	}
}

// wantFound checks that a schedule is found with a bug and replays, and that its correction passes.
func wantFound(
	t *testing.T, want string, unit sdk.Submittable[int, int], setup func(correct bool) sdktest.Scenario[int],
	opts ...sdktest.Option,
) {
	t.Helper()
	buggy := func() sdktest.Scenario[int] { return setup(false) }
	if sdktest.TryExplore(t, unit, 0, buggy, append(opts, sdktest.Replay(want))...) == nil {
		t.Errorf("the replay of %s passed", want)
	}
	if step, ok := strings.CutSuffix(want, ":lost-response"); ok { // it needs "cancel", which is tried first
		want = step + ":cancel"
		opts = append(opts, sdktest.SkipFaults("crash", "retry", "fail", "cancel-before", "redrive"))
	} else {
		opts = append(opts, skipBasicFaults)
	}
	if found := sdktest.TryExplore(t, unit, 0, buggy, opts...); found == nil || found.Schedule != want {
		t.Errorf("found %v, want %s", found, want)
	}
	sdktest.Explore(t, unit, 0, func() sdktest.Scenario[int] { return setup(true) }, opts...)
}

var subscription = durable.Declare[int, int]("subscription")

// statusStore sets a status twice, in a store that honors contexts.
func statusStore(trial time.Duration) func(bool) sdktest.Scenario[int] {
	return func(fenced bool) sdktest.Scenario[int] {
		var mu sync.Mutex
		var status string
		var newest uint64
		set := func(ctx context.Context, value string) (int, error) {
			return durable.Step(ctx, value, func(ctx context.Context) (int, error) {
				mu.Lock()
				defer mu.Unlock()
				if ctx.Err() == nil && (!fenced || sdk.Fence(ctx) >= newest) {
					status = value
					newest = sdk.Fence(ctx)
				}
				return 0, ctx.Err()
			})
		}
		body := func(ctx context.Context, _ int) (int, error) {
			if _, err := set(ctx, "trial"); err != nil {
				return 0, err
			}
			durable.Sleep(ctx, trial)
			return set(ctx, "paid")
		}
		return sdktest.Scenario[int]{
			Options: []sdktest.Option{sdktest.Register(subscription.Bind(body))},
			Check: func(_ int, err error) error {
				mu.Lock()
				defer mu.Unlock()
				if err == nil && status != "paid" {
					return errors.New(status)
				}
				return nil
			},
		}
	}
}

func TestExplore_FindsAWriteWithoutAFence(t *testing.T) {
	testrun.Slow(t)
	wantFound(t, "subscription/trial:stall", subscription, statusStore(30*24*time.Hour))
}

func TestExplore_WorksInRealTime(t *testing.T) {
	testrun.Slow(t)
	var log string
	wantFound(t, "subscription/trial:stall", subscription, statusStore(0), sdktest.RealTime(), sdktest.LogTo(&log))
	wantLogged(t, log, true, `subscription/trial .* stall drain\n`)
}

func TestExplore_FindsARefundThatNeedsTheResult(t *testing.T) {
	testrun.Slow(t)
	wantFound(t, "pay:lost-response", kitSaga, func(byKey bool) sdktest.Scenario[int] {
		var charged atomic.Bool
		pay := func(ctx context.Context, _ int) (int, error) {
			if ctx.Err() == nil {
				charged.Store(true)
			}
			return 1, ctx.Err()
		}
		refund := func(_ context.Context, u sdk.Undo[int, int]) (int, error) {
			if byKey || u.Out != nil {
				charged.Store(false)
			}
			return 0, nil
		}
		handlers := sdktest.Register(kitPay.Bind(pay), kitUndo.Bind(refund), kitMail.Bind(attemptNumber))
		return sdktest.Scenario[int]{Options: []sdktest.Option{handlers}, Check: func(_ int, err error) error {
			if charged.Load() != (err == nil) {
				return fmt.Errorf("charged: %v, error: %v", charged.Load(), err)
			}
			return nil
		}}
	}, sdktest.Depth(2)) // a stalled charge of a canceled saga must find its context canceled
}

func TestExplore_FindsASubmissionThatIsRepeatedWithoutAKey(t *testing.T) {
	testrun.Slow(t)
	wantFound(t, "pay@submit:lost-ack", kitPay, func(keyed bool) sdktest.Scenario[int] {
		var mails atomic.Int32
		mail := func(context.Context, int) (int, error) { return int(mails.Add(1)), nil }
		pay := func(ctx context.Context, _ int) (int, error) {
			opts := []sdk.SubmitOption{sdk.RunIn(24 * time.Hour)}
			if keyed {
				opts = append(opts, sdk.JobKey(sdk.Key(ctx)))
			}
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			_, err := kitMail.Submit(ctx, sdk.ClientOf(ctx), 0, opts...)
			if errors.Is(err, sdk.ErrOutcomeUnknown) {
				_, err = kitMail.Submit(context.WithoutCancel(ctx), sdk.ClientOf(ctx), 0, opts...)
			}
			return 0, sdk.Permanent(err)
		}
		handlers := sdktest.Register(kitPay.Bind(pay), kitMail.Bind(mail))
		return sdktest.Scenario[int]{Options: []sdktest.Option{handlers}, Check: func(_ int, err error) error {
			if mails.Load() > 1 {
				return errors.New("two mails")
			}
			return err
		}}
	}, sdktest.SkipFaults("stall", "drain"))
}

// The check sees only the error of the first job, so it cannot excuse a failure of the second.
func TestExplore_AcceptsAHandlerThatSubmitsAJob(t *testing.T) {
	testrun.Slow(t)
	explore := func(mailOptions []sdk.TaskOption, keyed bool, opts ...sdktest.Option) *sdktest.Counterexample {
		mail := sdk.Declare[int, int]("mail", mailOptions...)
		submit := []sdk.SubmitOption{sdk.JobKey("mail")}
		if mailOptions != nil {
			// An at-most-once mail is rightly lost if it is dispatched to the worker that pay:crash cuts off.
			submit = append(submit, sdk.RunIn(2*time.Minute))
		}
		pay := func(ctx context.Context, _ int) (int, error) {
			_, err := mail.Submit(ctx, sdk.ClientOf(ctx), 0, submit...)
			return 0, err
		}
		return sdktest.TryExplore(t, kitPay, 0, func() sdktest.Scenario[int] {
			var keys sync.Map
			var mails atomic.Int32
			send := func(ctx context.Context, _ int) (int, error) {
				if _, seen := keys.LoadOrStore(sdk.Key(ctx), true); !seen || !keyed {
					mails.Add(1)
				}
				return 0, nil
			}
			handlers := sdktest.Register(kitPay.Bind(pay), mail.Bind(send))
			return sdktest.Scenario[int]{Options: []sdktest.Option{handlers}, Check: func(_ int, err error) error {
				if err == nil && mails.Load() != 1 {
					return fmt.Errorf("%d mails", mails.Load())
				}
				return nil
			}}
		}, opts...)
	}
	var log string
	if found := explore(nil, true, sdktest.LogTo(&log)); found != nil {
		t.Errorf("a correct handler: %v", found)
	}
	wantLogged(t, log, true, `mail/mail .* crash retry stall\n`, "because a handler submits them .*: mail",
		"Not tried: simultaneous attempts")
	if found := explore([]sdk.TaskOption{sdk.AtMostOnce()}, false); found != nil {
		t.Errorf("an at-most-once mail: %v", found)
	}
	if found := explore(nil, false); found == nil || found.Schedule != "mail/mail:crash" {
		t.Errorf("a mail without a key: %v", found)
	}
	if explore(nil, true, sdktest.Replay("mail/mail:fail")) == nil {
		t.Error("Replay has not failed the submitted job")
	}
}

func TestExplore_NeverRepeatsAnAtMostOnceTask(t *testing.T) {
	var log string
	once := sdk.NewTask("once", attemptNumber, sdk.AtMostOnce())
	sdktest.Explore(t, once, 0, anyOutcome, skipBasicFaults, sdktest.LogTo(&log))
	wantLogged(t, log, true, `once +2 +0 +stall\n`, "under 1 schedules of faults; skipped")
}

func TestExplore_AimsAtEachItemOfAMap(t *testing.T) {
	testrun.Slow(t)
	var log string
	flow := sdk.NewWorkflow("all", func(in sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(in, kitPay) })
	sdktest.Explore(t, flow, []int{1, 2, 3}, func() sdktest.Scenario[[]int] {
		return sdktest.Scenario[[]int]{Check: func([]int, error) error { return nil }}
	}, sdktest.Fake(kitPay, attemptNumber), skipBasicFaults, sdktest.LogTo(&log))
	wantLogged(t, log, true, "under 3 schedules of faults; 3 more had a fault without effect; skipped")
}

func TestExplore_GivesUpOnEndlessJobs(t *testing.T) {
	testrun.Slow(t)
	var log string
	daily := sdktest.Fake(kitPay, func(ctx context.Context, _ int) (int, error) {
		_, err := kitPay.Submit(ctx, sdk.ClientOf(ctx), 0, sdk.RunIn(24*time.Hour))
		return 0, err
	})
	sdktest.Explore(t, kitPay, 0, anyOutcome, daily, skipBasicFaults, sdktest.LogTo(&log))
	wantLogged(t, log, true, "jobs that were not awaited: pay")
}

func TestExplore_StatesItsCoverage(t *testing.T) {
	var log string
	broken := sdktest.Fake(kitPay, func(context.Context, int) (int, error) {
		return 0, sdk.Permanent(errors.New("no tenant"))
	})
	skip := sdktest.SkipFaults("fail", "cancel", "cancel-before", "redrive", "stall", "lost-response", "drain")
	sdktest.Explore(t, kitBare, 0, anyOutcome, broken, skip, sdktest.LogTo(&log))
	wantLogged(t, log, true, "warning: the job fails without any fault.*no tenant",
		`pay +4 +1 +crash\n`, `kit.mail +0 +0 +none`,
		"under 1 schedules.*1 more.*fails without any fault; never ran: kit.mail.*skipped")
}

func TestExplore_WarnsOfAScheduleThatNeverFired(t *testing.T) {
	testrun.Slow(t)
	var log string
	runs := 0
	f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
		return durable.Step(ctx, fmt.Sprint("step", runs), func(context.Context) (int, error) { return 0, nil })
	})
	setup := func() sdktest.Scenario[int] {
		runs++
		return anyOutcome()
	}
	sdktest.Explore(t, f, 0, setup, skipBasicFaults, sdktest.LogTo(&log))
	wantLogged(t, log, true, "warning: the faults f/step1:stall", "under 0 schedules.*never fired: f/step1:stall")
}

func TestExplore_ReplaysFunctionsLater(t *testing.T) {
	f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
		return durable.Step(ctx, time.Now().Weekday().String(), func(context.Context) (int, error) { return 0, nil })
	})
	found := sdktest.TryExplore(t, f, 0, anyOutcome)
	wantLogged(t, fmt.Sprint(found), true, "function f is not deterministic")
}

func TestLoseLease_RepeatsTheStepOfAFunction(t *testing.T) {
	for _, clock := range [][]sdktest.Option{nil, {sdktest.RealTime()}} {
		var runs atomic.Int32
		f := durable.Define("f", func(ctx context.Context, _ int) (int32, error) {
			return durable.Step(ctx, "count", func(context.Context) (int32, error) { return runs.Add(1), nil })
		})
		if sdktest.Run(t, f, 0, append(clock, sdktest.LoseLease(f, 1))...); runs.Load() != 2 {
			t.Errorf("the step ran %d times", runs.Load())
		}
	}
}

func TestRun_WarnsOfFaultsThatNeverFired(t *testing.T) {
	var log string
	sdktest.Run(t, kitPay, 0, sdktest.Fake(kitPay, attemptNumber), sdktest.LogTo(&log),
		sdktest.LoseLease(kitPay, 0), sdktest.LoseLease(kitPay, 1), sdktest.LoseLease(kitPay, 3),
		sdktest.FailFirst(kitPay, 1, errors.New("down")), sdktest.FailFirst(kitMail, 1, errors.New("down")))
	wantLogged(t, log, true, `pay, 0\) never fired`, `pay, 3\) never fired.*had 2`, `kit.mail, 1\) never fired`)
	wantLogged(t, log, false, `pay, 1`)
}

func TestExplore_WarnsOfAFoldThatDependsOnItsGrouping(t *testing.T) {
	var calls atomic.Int32
	task := func(name string, term func(x, n float64) float64) *sdk.Task[[]float64, float64] {
		return sdk.NewTask(name, func(ctx context.Context, all []float64) (total float64, _ error) {
			calls.Add(1)
			sdk.Log(ctx)
			for _, x := range all {
				total += term(x, float64(len(all)))
			}
			return total, ctx.Err()
		})
	}
	add := task("add", func(x, _ float64) float64 { return x })
	mean := task("mean", func(x, n float64) float64 { return x / n })
	length := task("length", func(_, _ float64) float64 { return 1 })
	flow := sdk.NewWorkflow("folds", func(in sdk.Ref[[]float64]) sdk.Ref[float64] {
		return sdk.Fold(in, mean, sdk.After(sdk.Fold(in, add), sdk.FoldTo(in, length, add)))
	})
	in := []float64{0.1, 0.2, 0.3} // their sum is rounded differently in each grouping
	var plain string
	if sdktest.Run(t, flow, in, sdktest.LogTo(&plain)); calls.Load() != 3 {
		t.Errorf("Run has made %d calls", calls.Load())
	}
	wantLogged(t, plain, true, "fold mean was not checked.*Explore")
	explore := func(in ...float64) (log string) {
		sdktest.Explore(t, flow, in, func() sdktest.Scenario[float64] {
			return sdktest.Scenario[float64]{Check: func(_ float64, err error) error { return err }}
		}, sdktest.Replay(""), sdktest.LogTo(&log))
		return log
	}
	log := explore(in...)
	wantLogged(t, log, true, "fold mean depends on its grouping")
	wantLogged(t, log, false, "fold add", "fold length")
	wantLogged(t, explore(6, 6, 6), true, "fold mean was not checked: all its items are equal")
	wantLogged(t, explore(1.8e9, 1.8e9+600, 1.8e9+7201), true, "fold mean depends on its grouping")
}

func TestExplore_FindsARefundThatDoesNotVoidItsKey(t *testing.T) {
	testrun.Slow(t)
	for _, voids := range []bool{false, true} {
		found := sdktest.TryExplore(t, kitSaga, 0, func() sdktest.Scenario[int] {
			var charged, void atomic.Bool
			pay := func(context.Context, int) (int, error) {
				charged.Store(!void.Load())
				return 1, nil
			}
			refund := func(context.Context, sdk.Undo[int, int]) (int, error) {
				charged.Store(false)
				void.Store(voids)
				return 0, nil
			}
			handlers := sdktest.Register(kitPay.Bind(pay), kitUndo.Bind(refund), kitMail.Bind(attemptNumber))
			return sdktest.Scenario[int]{Options: []sdktest.Option{handlers}, Check: func(_ int, err error) error {
				if charged.Load() && err != nil {
					return errors.New("the charge stays")
				}
				return nil
			}}
		}, sdktest.SkipFaults("crash", "retry", "redrive"))
		if (found == nil) != voids {
			t.Errorf("the refund voids its key: %v; found %v", voids, found)
		}
	}
}

func TestExplore_WarnsOfAFailingFollowUpAndAnUnknownStep(t *testing.T) {
	var log string
	pay := sdktest.Fake(kitPay, func(ctx context.Context, _ int) (int, error) {
		_, err := kitMail.Submit(ctx, sdk.ClientOf(ctx), 0)
		return 0, err
	})
	mail := sdktest.Fake(kitMail, func(context.Context, int) (int, error) { return 0, sdk.Permanent(errors.New("no")) })
	skip := sdktest.SkipFaults("stall", "lost-response", "lost-ack", "drain", "pay:fail", "typo:fail")
	sdktest.Explore(t, kitPay, 0, anyOutcome, pay, mail, skipBasicFaults, skip, sdktest.LogTo(&log))
	wantLogged(t, log, true, "passed under.*the job kit.mail fails without any fault", "names the step typo")
	wantLogged(t, log, false, "names the step pay")
}

func TestLoseLease_WarnsIfAFunctionRepeatsNoStep(t *testing.T) {
	f := durable.Define("f", func(ctx context.Context, readsClock bool) (int, error) {
		if readsClock {
			durable.Now(ctx)
		}
		return durable.Step(ctx, "charge", func(context.Context) (int, error) { return 0, nil })
	})
	for _, readsClock := range []bool{false, true} {
		var log string
		sdktest.Run(t, f, readsClock, sdktest.LoseLease(f, 1), sdktest.LogTo(&log))
		wantLogged(t, log, readsClock, "repeated no step")
	}
}
