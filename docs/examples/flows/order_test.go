//go:build full

package flows

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestSagas_RefundAChargeWhoseResponseWasLost(t *testing.T) {
	bank, refund := Bank, Refund
	defer func() { Bank, Refund = bank, refund }()
	var charged, refunded string
	Bank = func(_ context.Context, key string, _ int) (string, error) {
		charged = key
		return "", errors.New("connection reset")
	}
	Refund = func(_ context.Context, key string) error {
		refunded = key
		return nil
	}
	for _, saga := range []sdk.Submittable[Order, string]{Buy, BuyNow} {
		// The first timeout ends a backoff. Before the second, the charge runs out of attempts.
		for _, timeout := range []time.Duration{5 * time.Second, 30 * 24 * time.Hour} {
			charged = ""
			_, err := sdktest.Try(t, saga, Order{}, sdktest.Register(Buy), sdktest.SubmitWith(sdk.JobTimeout(timeout)))
			if charged == "" || refunded != charged {
				t.Errorf("timeout %v: charged %q, refunded %q: %v", timeout, charged, refunded, err)
			}
		}
	}
}

func TestSubscribe_RefundsNoPaidMonth(t *testing.T) {
	bank, refund := Bank, Refund
	defer func() { Bank, Refund = bank, refund }()
	var charges, refunds int
	Bank = func(context.Context, string, int) (string, error) {
		charges++
		return "paid", nil
	}
	Refund = func(context.Context, string) error {
		refunds++
		return nil
	}
	inSecondMonth := sdktest.SubmitWith(sdk.JobTimeout(45 * 24 * time.Hour))
	_, err := sdktest.Try(t, Subscribe, Order{}, sdktest.Register(Charge), inSecondMonth)
	if !errors.Is(err, sdk.ErrJobFailed) || charges != 2 || refunds != 0 {
		t.Errorf("got %v, %d charges and %d refunds; want a failed job, 2 and 0", err, charges, refunds)
	}
}

func TestPayInTime_RefundsALateCharge(t *testing.T) {
	bank, refund := Bank, Refund
	defer func() { Bank, Refund = bank, refund }()
	Bank = func(context.Context, string, int) (string, error) { return "", sdk.Snooze(time.Hour) }
	refunded := make(chan string, 1)
	Refund = func(_ context.Context, key string) error {
		refunded <- key
		return nil
	}
	// The job does not wait for the refund of a call that was still running.
	later := durable.Define("later", func(ctx context.Context, o Order) (string, error) {
		outcome, err := durable.Call(ctx, PayInTime, o)
		durable.Sleep(ctx, time.Minute)
		return outcome, err
	})
	got := sdktest.Run(t, later, Order{}, sdktest.Register(PayInTime, Charge))
	if got != "timed out" || len(refunded) != 1 {
		t.Errorf("got %q, with %d refunds", got, len(refunded))
	}
}
