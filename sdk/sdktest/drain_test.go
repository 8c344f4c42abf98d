package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	// mailing has one attempt, so its correct handler passes only if a drain uses none.
	mailing   = sdk.Declare[int, int]("mailing", sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1}))
	onlyDrain = []sdktest.Option{
		skipBasicFaults, sdktest.SkipFaults("stall", "lost-response", "lost-ack"),
	}
)

const mailsPerList = 20

// slowCall is a test double that takes d, unless its context ends.
func slowCall(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(d):
			return nil
		}
	}
}

// instantCall is a test double that takes no time.
func instantCall(ctx context.Context) error { return ctx.Err() }

// mailer sends the mails of a list. Unless it is correct, it takes the end of its context for a
// bounce, which later attempts do not send again.
type mailer struct {
	login   func(context.Context) error // before the loop; nil: none
	send    func(context.Context) error
	timeout time.Duration // of a context that it derives for all calls; 0: none
	correct bool
	sent    *sync.Map // by list and number
}

func (m mailer) run(ctx context.Context, list int) (int, error) {
	if m.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, m.timeout)
		defer cancel()
	}
	if m.login != nil {
		if err := m.login(ctx); err != nil {
			return 0, err
		}
	}
	for i := range mailsPerList {
		err := m.send(ctx)
		if err != nil && m.correct {
			return 0, err
		}
		m.sent.LoadOrStore([2]int{list, i}, err == nil)
	}
	return list, nil
}

func (m mailer) wantLists(n int) error {
	got := 0
	for _, delivered := range m.sent.Range {
		if delivered.(bool) {
			got++
		}
	}
	if got != n*mailsPerList {
		return fmt.Errorf("got %d mails, want %d", got, n*mailsPerList)
	}
	return nil
}

// scenario runs the mailer as the handler of mailing, in a job that must succeed.
func (m mailer) scenario(correct bool) sdktest.Scenario[int] {
	m.correct = correct
	m.sent = new(sync.Map)
	return sdktest.Scenario[int]{
		Options: []sdktest.Option{sdktest.Fake(mailing, m.run)},
		Check:   func(_ int, err error) error { return errors.Join(err, m.wantLists(1)) },
	}
}

// wantDrainFound checks that a drain breaks the faulty handler and replays, and that the twin passes.
func wantDrainFound(
	t *testing.T, want string, unit sdk.Submittable[int, int], setup func(correct bool) sdktest.Scenario[int],
	opts ...sdktest.Option,
) {
	t.Helper()
	faulty := func() sdktest.Scenario[int] { return setup(false) }
	twin := func() sdktest.Scenario[int] { return setup(true) }
	if sdktest.TryExplore(t, unit, 0, faulty, append(opts, sdktest.Replay(want))...) == nil {
		t.Errorf("the replay of %s passed", want)
	}
	opts = append(opts, onlyDrain...)
	if found := sdktest.TryExplore(t, unit, 0, faulty, opts...); found == nil || found.Schedule != want {
		t.Errorf("found %v, want %s", found, want)
	}
	sdktest.Explore(t, unit, 0, twin, opts...)
}

func TestDrain_IsTheOnlyFaultThatFindsAStopThatIsRecordedAsABounce(t *testing.T) {
	testrun.Slow(t)
	explore := func(correct bool, opts ...sdktest.Option) *sdktest.Counterexample {
		return sdktest.TryExplore(t, mailing, 0, func() sdktest.Scenario[int] {
			scenario := mailer{send: slowCall(time.Second)}.scenario(correct)
			check := scenario.Check
			scenario.Check = func(out int, err error) error {
				if err != nil { // other faults fail the job
					return nil
				}
				return check(out, nil)
			}
			return scenario
		}, opts...)
	}
	if found := explore(false); found == nil || found.Schedule != "mailing:drain" {
		t.Fatalf("found %v, want mailing:drain", found)
	}
	if found := explore(true); found != nil {
		t.Errorf("the twin: %v", found)
	}
	if found := explore(false, sdktest.SkipFaults("drain")); found != nil {
		t.Errorf("without the drain: %v", found)
	}
}

func TestDrain_FindsALoopAfterACallThatRightlyFails(t *testing.T) {
	for name, m := range map[string]mailer{
		"slow":    {login: slowCall(time.Second), send: slowCall(time.Second)},
		"instant": {login: instantCall, send: instantCall},
	} {
		t.Run(name, func(t *testing.T) { wantDrainFound(t, "mailing:drain", mailing, m.scenario) })
	}
}

func TestDrain_FindsALoopWhateverItsDoublesDo(t *testing.T) {
	testrun.Slow(t)
	sleeps := func(ctx context.Context) error {
		time.Sleep(time.Second)
		return ctx.Err()
	}
	withTimeout := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return ctx.Err()
	}
	for name, m := range map[string]mailer{
		"slow login":           {login: slowCall(time.Hour), send: instantCall},
		"sleeps":               {login: sleeps, send: sleeps},
		"timeout of each call": {login: withTimeout, send: withTimeout},
		"timeout of all calls": {login: slowCall(time.Second), send: slowCall(time.Second), timeout: time.Hour},
	} {
		t.Run(name, func(t *testing.T) { wantDrainFound(t, "mailing:drain", mailing, m.scenario) })
	}
	t.Run("real time", func(t *testing.T) {
		m := mailer{login: instantCall, send: instantCall}
		wantDrainFound(t, "mailing:drain", mailing, m.scenario, sdktest.RealTime())
	})
}

func TestDrain_ReachesEveryKindOfHandler(t *testing.T) {
	testrun.Slow(t)
	function := durable.Declare[int, int]("f")
	lists := sdk.NewTask("lists", func(context.Context, int) ([]int, error) { return []int{1, 2, 3}, nil })
	count := sdk.NewTask("count", func(_ context.Context, all []int) (int, error) { return len(all), nil })
	each := sdk.NewWorkflow("each", func(in sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(sdk.Each(sdk.Then(in, lists), mailing), count)
	})
	tests := []struct {
		want     string
		unit     sdk.Submittable[int, int]
		lists    int
		fails    bool
		handlers func(mailer) []sdk.Registrable
	}{
		{want: "mailing:drain", unit: each, lists: 3, handlers: func(m mailer) []sdk.Registrable {
			return []sdk.Registrable{mailing.Bind(m.run)}
		}},
		{want: "f/send:drain", unit: function, lists: 1, handlers: func(m mailer) []sdk.Registrable {
			send := func(ctx context.Context) (int, error) { return m.run(ctx, 0) }
			body := func(ctx context.Context, _ int) (int, error) { return durable.Step(ctx, "send", send) }
			return []sdk.Registrable{function.Bind(body)}
		}},
		{want: "undo/pay:drain", unit: kitSaga, lists: 1, fails: true, handlers: func(m mailer) []sdk.Registrable {
			refund := func(ctx context.Context, _ sdk.Undo[int, int]) (int, error) { return m.run(ctx, 0) }
			fail := func(context.Context, int) (int, error) { return 0, sdk.Permanent(errors.New("no")) }
			return []sdk.Registrable{kitPay.Bind(attemptNumber), kitUndo.Bind(refund), kitMail.Bind(fail)}
		}},
		{want: "mailing/mailing:drain", unit: kitPay, lists: 1, handlers: func(m mailer) []sdk.Registrable {
			pay := func(ctx context.Context, _ int) (int, error) {
				_, err := mailing.Submit(ctx, sdk.ClientOf(ctx), 0, sdk.JobKey(sdk.Key(ctx)))
				return 0, err
			}
			return []sdk.Registrable{kitPay.Bind(pay), mailing.Bind(m.run)}
		}},
	}
	// With the slow double, the drained attempts together outlast the usual wait for a submitted job.
	doubles := map[string]func(context.Context) error{"slow": slowCall(5 * time.Second), "instant": instantCall}
	for _, test := range tests {
		for name, call := range doubles {
			t.Run(test.want+"/"+name, func(t *testing.T) {
				wantDrainFound(t, test.want, test.unit, func(correct bool) sdktest.Scenario[int] {
					m := mailer{login: call, send: call, correct: correct, sent: new(sync.Map)}
					return sdktest.Scenario[int]{
						Options: []sdktest.Option{sdktest.Register(test.handlers(m)...)},
						Check: func(_ int, err error) error {
							if err != nil && !test.fails {
								return err
							}
							return m.wantLists(test.lists)
						},
					}
				})
			})
		}
	}
}

func TestDrain_LeavesAJobTheTimeThatOneDeployWould(t *testing.T) {
	testrun.Slow(t)
	wantDrainFound(t, "mailing/mailing:drain", kitPay, func(correct bool) sdktest.Scenario[int] {
		m := mailer{send: slowCall(time.Second), correct: correct, sent: new(sync.Map)}
		pay := func(ctx context.Context, _ int) (int, error) {
			_, err := mailing.Submit(ctx, sdk.ClientOf(ctx), 0, sdk.JobKey("list"), sdk.JobTimeout(50*time.Second))
			return 0, err
		}
		return sdktest.Scenario[int]{
			Options: []sdktest.Option{sdktest.Register(kitPay.Bind(pay), mailing.Bind(m.run))},
			Check:   func(_ int, err error) error { return errors.Join(err, m.wantLists(1)) },
		}
	})
}

func TestDrain_LetsNoTimerWinThatOneDeployWouldNot(t *testing.T) {
	testrun.Slow(t)
	race := durable.Define("race", func(ctx context.Context, _ int) (int, error) {
		if durable.First(ctx, durable.Start(ctx, mailing, 0), durable.After(ctx, 45*time.Second)) == 1 {
			return 0, sdk.Permanent(errors.New("too late"))
		}
		return 0, nil
	})
	var log string
	twin := func() sdktest.Scenario[int] { return mailer{send: slowCall(time.Second)}.scenario(true) }
	sdktest.Explore(t, race, 0, twin, append(onlyDrain, sdktest.LogTo(&log))...)
	wantLogged(t, log, true, "was drained only early")
}

// A worker gets short items in batches, which its session knows by their first items only.
func TestDrain_ReachesAnItemInABatch(t *testing.T) {
	testrun.Slow(t)
	var drained atomic.Int32
	item := sdk.NewTask("item", func(ctx context.Context, n int) (int, error) {
		err := ctx.Err()
		if err != nil {
			drained.Add(1)
		}
		return n, err
	})
	flow := sdk.NewWorkflow("all", func(in sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(in, item) })
	for _, fault := range []string{"item[1901]:drain", "item[1902]:drain"} {
		drained.Store(0)
		sdktest.Run(t, flow, make([]int, 2000), sdktest.Replay(fault))
		if got := drained.Load(); got != 1 {
			t.Errorf("%s: got %d drained attempts, want 1", fault, got)
		}
	}
}

func TestDrain_CountsOnlyIfItLands(t *testing.T) {
	var log string
	sdktest.Explore(t, sdk.NewTask("quick", attemptNumber), 0, anyOutcome, append(onlyDrain, sdktest.LogTo(&log))...)
	wantLogged(t, log, true, `quick +2 +0 +none\n`, "under 0 schedules of faults; 1 more had a fault without effect")

	var drained atomic.Bool
	cause := sdk.NewTask("cause", func(ctx context.Context, _ int) (int, error) {
		if ctx.Err() != nil {
			drained.Store(errors.Is(context.Cause(ctx), sdk.ErrDraining))
		}
		return 0, nil
	})
	log = ""
	if sdktest.Run(t, cause, 0, sdktest.Replay("cause:drain"), sdktest.LogTo(&log)); !drained.Load() {
		t.Error("no attempt was canceled with ErrDraining")
	}
	wantLogged(t, log, false, "never fired")
}

func TestDrain_FindsOneCheckThatIsSwallowed(t *testing.T) {
	wantDrainFound(t, "mailing:drain", mailing, func(correct bool) sdktest.Scenario[int] {
		var gaveUp atomic.Bool
		handler := func(ctx context.Context, _ int) (int, error) {
			for done := range 3 {
				if err := ctx.Err(); err != nil && (correct || done < 2) {
					return 0, err
				} else if done == 2 && (err != nil || gaveUp.Load()) {
					gaveUp.Store(true)
					return done, nil
				}
			}
			return 3, nil
		}
		check := func(done int, err error) error {
			if done != 3 {
				return fmt.Errorf("%d of 3 calls were made, and the error is %v", done, err)
			}
			return nil
		}
		return sdktest.Scenario[int]{Options: []sdktest.Option{sdktest.Fake(mailing, handler)}, Check: check}
	})
}

func TestDrain_TheVerdictNamesWhatItCouldNotReach(t *testing.T) {
	testrun.Slow(t)
	often := func(ctx context.Context) error { return errors.Join(ctx.Err(), ctx.Err()) }
	for gap, m := range map[string]mailer{
		"mailing derives a context":            {login: slowCall(time.Second), send: instantCall, timeout: time.Hour},
		"mailing checks its context too often": {send: often},
	} {
		var log string
		twin := func() sdktest.Scenario[int] { return m.scenario(true) }
		sdktest.Explore(t, mailing, 0, twin, append(onlyDrain, sdktest.LogTo(&log))...)
		wantLogged(t, log, true, gap)
	}
	for _, m := range []mailer{{send: instantCall}, {send: slowCall(time.Second)}} {
		var log string
		twin := func() sdktest.Scenario[int] { return m.scenario(true) }
		sdktest.Explore(t, mailing, 0, twin, append(onlyDrain, sdktest.LogTo(&log))...)
		wantLogged(t, log, false, "; mailing ")
	}
}

func TestDrain_SparesAnAtMostOnceTask(t *testing.T) {
	var log string
	once := sdk.NewTask("once", func(ctx context.Context, _ int) (int, error) { return 0, ctx.Err() }, sdk.AtMostOnce())
	sdktest.Explore(t, once, 0, anyOutcome, append(onlyDrain, sdktest.LogTo(&log))...)
	wantLogged(t, log, true, `once +1 +0 +none\n`)
}
