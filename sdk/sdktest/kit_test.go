package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	kitMail = sdk.Declare[int, int]("kit.mail", sdk.Queue("mail"))
	kitPay  = sdk.Declare[int, int]("pay")
	kitUndo = sdk.Declare[sdk.Undo[int, int], int]("refund", sdk.Queue("refunds"))
	kitSaga = sdk.NewWorkflow("saga", func(n sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(sdk.Then(n, sdk.WithUndo(kitPay, kitUndo)), kitMail)
	})
	kitBare  = sdk.NewWorkflow("bare", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, kitPay), kitMail) })
	kitOuter = sdk.NewWorkflow("outer", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.ThenJob(n, kitSaga) })
)

func attemptNumber(ctx context.Context, _ int) (int, error) { return sdk.Info(ctx).Attempt, nil }

func TestRun_OptionsApplyInAnyOrderOnAnyQueue(t *testing.T) {
	opts := []sdktest.Option{
		sdktest.FailFirst(kitMail, 3, errors.New("flaky")), sdktest.Fake(kitMail, attemptNumber),
		sdktest.Register(kitMail.Bind(func(context.Context, int) (int, error) { return -1, nil })),
	}
	for range 2 {
		if got := sdktest.Run(t, kitMail, 0, opts...); got != 4 {
			t.Errorf("got %d, want the fake's fourth attempt", got)
		}
		slices.Reverse(opts)
	}
}

func TestRun_ServesQueuesThatAppearLater(t *testing.T) {
	got := sdktest.Run(t, kitPay, 0, sdktest.Fake(kitMail, attemptNumber), sdktest.Fake(kitPay, func(ctx context.Context, n int) (int, error) {
		job, err := kitMail.Submit(ctx, sdk.ClientOf(ctx), n)
		if err != nil {
			return 0, err
		}
		return job.Await(ctx)
	}))
	if got != 1 {
		t.Errorf("got %d", got)
	}
}

func TestRun_AcceptsALossyFieldThatIsNotUsed(t *testing.T) {
	type reply struct {
		N   int
		Err error
	}
	answer := sdk.NewTask("answer", func(_ context.Context, n int) (reply, error) { return reply{N: n}, nil })
	if got := sdktest.Run(t, answer, 7); got != (reply{N: 7}) {
		t.Errorf("got %v", got)
	}
}

func TestContext_SupportsHandlersAndRecordsSubmissions(t *testing.T) {
	ctx := sdktest.Context(t, sdktest.WithInfo(sdk.TaskInfo{Job: "J", Step: "s", Attempt: 3}), sdktest.WithHeaders(map[string]string{"a": "b"}))
	sdk.Log(ctx).Info("a line")
	sdk.Progress(ctx, 1, 2, "")
	sdk.Heartbeat(ctx)
	if sdk.Key(ctx) != "J/s/0" || sdk.Info(ctx).Attempt != 3 || sdk.Headers(ctx)["a"] != "b" {
		t.Errorf("key %q, info %+v", sdk.Key(ctx), sdk.Info(ctx))
	}
	calls, saved := 0, 0
	for range 2 {
		if _, err := sdk.Once(ctx, "x", func(context.Context) (int, error) { calls++; return 1, nil }); err != nil {
			t.Fatal(err)
		}
	}
	err := errors.Join(sdk.Save(ctx, 7), sdk.SetAttributes(ctx, map[string]string{"k": "v"}))
	if ok, _ := sdk.Saved(ctx, &saved); err != nil || !ok || saved != 7 || calls != 1 {
		t.Errorf("saved %d, %d calls, error %v", saved, calls, err)
	}
	client, text := sdk.ClientOf(ctx), sdk.Declare[string, int]("text")
	job, err := kitMail.Submit(ctx, client, 5, sdk.JobKey("k"), sdk.RunIn(time.Hour))
	if _, large := text.Submit(ctx, client, strings.Repeat("x", 600_000)); err != nil || large != nil {
		t.Fatal(err, large)
	}
	got := sdktest.Enqueued(t, client, kitMail)
	if len(got) != 1 || got[0].Input != 5 || got[0].Queue != "mail" || got[0].Key != "k" || got[0].StartAt.IsZero() {
		t.Errorf("enqueued %+v", got)
	}
	if got := sdktest.Enqueued(t, client, text); len(got) != 1 || len(got[0].Input) != 600_000 {
		t.Error("the large input was not recorded")
	}
	if _, err := job.Await(ctx); !errors.Is(err, sdk.ErrClosed) {
		t.Errorf("Await: %v", err)
	}
}

// bank returns a scenario in which an order costs 1 if it succeeds, and nothing otherwise.
func bank(idempotentCharge, idempotentRefund bool) func() sdktest.Scenario[int] {
	return func() sdktest.Scenario[int] {
		var mu sync.Mutex
		charged, refunded, balance := map[string]bool{}, map[string]bool{}, 0
		pay := func(ctx context.Context, _ int) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			if !idempotentCharge || !charged[sdk.Key(ctx)] {
				charged[sdk.Key(ctx)] = true
				balance++
			}
			return 0, nil
		}
		refund := func(_ context.Context, u sdk.Undo[int, int]) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			if charged[u.Key] && (!idempotentRefund || !refunded[u.Key]) {
				refunded[u.Key] = true
				balance--
			}
			return 0, nil
		}
		return sdktest.Scenario[int]{
			Options: []sdktest.Option{sdktest.Register(kitPay.Bind(pay), kitUndo.Bind(refund), kitMail.Bind(attemptNumber))},
			Check: func(_ int, err error) error {
				if (err == nil && balance != 1) || (err != nil && balance != 0) {
					return fmt.Errorf("balance %d after error %v", balance, err)
				}
				return nil
			},
		}
	}
}

func TestExplore_FindsAndReplaysBugs(t *testing.T) {
	testrun.Slow(t)
	for _, c := range []struct {
		name  string
		flow  *sdk.Workflow[int, int]
		setup func() sdktest.Scenario[int]
		want  string
	}{
		{"non-idempotent charge", kitSaga, bank(false, true), "pay:crash"},
		{"missing compensation", kitBare, bank(true, true), "kit.mail:fail"},
		{"non-idempotent refund", kitSaga, bank(true, false), "kit.mail:fail,undo/"},
		{"charge in a child job", kitOuter, bank(false, true), "saga/pay:crash"},
	} {
		found := sdktest.TryExplore(t, c.flow, 0, c.setup)
		if found == nil || !strings.HasPrefix(found.Schedule, c.want) {
			t.Errorf("%s: found %v, want %s", c.name, found, c.want)
			continue
		}
		t.Logf("%s: %v", c.name, found)
		if again := sdktest.TryExplore(t, c.flow, 0, c.setup, sdktest.Replay(found.Schedule)); again == nil {
			t.Errorf("%s: the replay of %s passed", c.name, found.Schedule)
		}
	}
}

func TestExplore_PassesACorrectSaga(t *testing.T) {
	sdktest.Explore(t, kitOuter, 0, bank(true, true))
}

func TestExplore_DepthFindsWhatNeedsTwoFaults(t *testing.T) {
	setup := func() sdktest.Scenario[int] {
		return sdktest.Scenario[int]{Check: func(attempts int, _ error) error {
			if attempts > 2 {
				return errors.New("three attempts")
			}
			return nil
		}}
	}
	opts := []sdktest.Option{sdktest.Fake(kitPay, attemptNumber), sdktest.SkipFaults("crash", "fail", "cancel", "cancel-before", "pay:redrive")}
	sdktest.Explore(t, kitPay, 0, setup, opts...)
	found := sdktest.TryExplore(t, kitPay, 0, setup, append(opts, sdktest.Depth(2))...)
	if found == nil || found.Schedule != "pay:retry,pay#2:retry" {
		t.Errorf("found %v", found)
	}
}
