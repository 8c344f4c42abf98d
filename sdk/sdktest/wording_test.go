package sdktest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestWording_ChangesOnlyWhatIsDisplayed(t *testing.T) {
	const stored, shown = "2200-01-01T00:00:00Z is in more than ten years", "2200-01-01T00:00:00Z is more than ten years in the future"
	far := time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
	fails := sdk.NewTask("fails", func(context.Context, time.Time) (string, error) { return "", errors.New(stored) }, sdk.NoRetry())
	late := sdk.NewWorkflow("late", func(at sdk.Ref[time.Time]) sdk.Ref[string] { return sdk.Then(at, fails, sdk.DelayUntil(at)) })

	if _, err := sdktest.Try(t, late, far); err == nil || !strings.HasSuffix(err.Error(), shown) {
		t.Errorf("the cluster's error is %v", err)
	}
	if _, err := sdktest.Try(t, fails, far); err == nil || !strings.HasSuffix(err.Error(), stored) {
		t.Errorf("the application's error is %v", err)
	}

	catches := sdk.NewWorkflow("catches", func(at sdk.Ref[time.Time]) sdk.Ref[sdk.Settled[string]] { return sdk.ThenJobSettled(at, late) })
	if got, err := sdktest.Try(t, catches, far); err != nil || got.Error == nil || !strings.HasSuffix(got.Error.Message, stored) {
		t.Errorf("a later step gets %+v, %v", got.Error, err)
	}
	calls := durable.Define("calls", func(ctx context.Context, at time.Time) (string, error) {
		_, err := durable.Call(ctx, late, at)
		return err.Error(), nil
	})
	if got, err := sdktest.Try(t, calls, far); err != nil || !strings.HasSuffix(got, stored) {
		t.Errorf("a durable function gets %q, %v", got, err)
	}

	err := sdk.Check("timeouts", func(at sdk.Ref[time.Time]) sdk.Ref[string] {
		return sdk.Then(at, fails, sdk.Timeout(time.Minute), sdk.HardTimeout(time.Second))
	})
	if err == nil || !strings.Contains(err.Error(), "the hard timeout must not be shorter") {
		t.Errorf("the build error is %v", err)
	}
}
