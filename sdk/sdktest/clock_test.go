package sdktest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var (
	dueDate   = time.Date(2027, 3, 1, 9, 0, 0, 0, time.UTC)
	readClock = sdk.NewTask("read-clock", func(context.Context, time.Time) (time.Time, error) {
		return time.Now(), nil
	})
	sleepsUntil = durable.Define("sleeps-until", func(ctx context.Context, due time.Time) (time.Time, error) {
		durable.Sleep(ctx, due.Sub(durable.Now(ctx)))
		return durable.Now(ctx), nil
	})
	delaysUntil = sdk.NewWorkflow("delays-until", func(due sdk.Ref[time.Time]) sdk.Ref[time.Time] {
		return sdk.Then(due, readClock, sdk.DelayUntil(due))
	})
)

func checkSoonAfter(got, want time.Time) error {
	if late := got.Sub(want); late < 0 || late > time.Second {
		return fmt.Errorf("the time is %v, want %v", got, want)
	}
	return nil
}

func TestStartClockAt_SetsTheClock(t *testing.T) {
	epoch := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	if err := checkSoonAfter(sdktest.Run(t, readClock, dueDate), epoch); err != nil {
		t.Errorf("by default, %v", err)
	}
	for _, start := range []time.Time{epoch, time.Now(), time.Date(2100, 12, 31, 23, 0, 0, 0, time.UTC)} {
		if err := checkSoonAfter(sdktest.Run(t, sleepsUntil, start, sdktest.StartClockAt(start)), start); err != nil {
			t.Error(err)
		}
	}
}

func TestStartClockAt_WaitsEndOnTheirDate(t *testing.T) {
	start := sdktest.StartClockAt(dueDate.Add(-time.Hour))
	for name, got := range map[string]time.Time{
		"Sleep":      sdktest.Run(t, sleepsUntil, dueDate, start),
		"DelayUntil": sdktest.Run(t, delaysUntil, dueDate, start),
		"StartAt":    sdktest.Run(t, readClock, dueDate, start, sdktest.SubmitWith(sdk.StartAt(dueDate))),
	} {
		if err := checkSoonAfter(got, dueDate); err != nil {
			t.Errorf("after %s, %v", name, err)
		}
	}
}

func TestStartClockAt_AppliesToTheSetupOfExplore(t *testing.T) {
	sdktest.Explore(t, readClock, dueDate, func() sdktest.Scenario[time.Time] {
		now := time.Now()
		return sdktest.Scenario[time.Time]{Check: func(time.Time, error) error { return checkSoonAfter(now, dueDate) }}
	}, sdktest.StartClockAt(dueDate), sdktest.Replay("read-clock:retry"))
}
