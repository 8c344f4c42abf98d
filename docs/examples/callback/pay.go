// Package callback (example) takes a payment from a provider that reports its outcome later, by
// calling the application.
package callback

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Provider is the client of a payment provider. Both methods may be called again with the same key.
type Provider interface {
	// Charge starts a charge. The provider's callbacks have the key as their reference. If the
	// provider declines the card at once, the error is sdk.NoEffect.
	Charge(ctx context.Context, key, card string) error
	// Void cancels a charge, or refunds it if it was paid. If the provider does not know the key yet,
	// it rejects a later charge with that key.
	Void(ctx context.Context, key string) error
}

// Outcome is how a charge has ended.
type Outcome struct {
	Paid    bool
	Receipt string
}

// outcomeOf returns the signal of one charge. The hash makes a valid name of any key.
func outcomeOf(key string) *sdk.Signal[Outcome] {
	hash := sha256.Sum256([]byte(key))
	return sdk.NewSignal[Outcome](fmt.Sprintf("payment.%x", hash[:16]))
}

// Tasks returns a function that tries one card after another and returns a receipt, and the task
// that it calls. Register both with a worker.
func Tasks(provider Provider) (pay *sdk.Task[[]string, string], void *sdk.Task[string, bool]) {
	void = sdk.NewTask("payment.void", func(ctx context.Context, key string) (bool, error) {
		return true, provider.Void(ctx, key)
	})
	pay = durable.Define("payment", func(ctx context.Context, cards []string) (string, error) {
		for _, card := range cards {
			var key string // that of the next step, which is known even if the step fails
			durable.CompensateWithKey(ctx, "charge", void, func(k string) string {
				key = k
				return k
			})
			_, err := durable.StepWith(ctx, "charge", func(ctx context.Context) (bool, error) {
				return true, provider.Charge(ctx, key, card)
			}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3}), sdk.Timeout(time.Minute))
			if err != nil {
				continue // a failed step is compensated before the next card is charged
			}
			outcome, err := durable.Receive(ctx, outcomeOf(key), 15*time.Minute)
			if err == nil && outcome.Paid {
				return outcome.Receipt, nil
			}
			// After a timeout the charge may still succeed, so void it first.
			if _, err := durable.Call(ctx, void, key); err != nil {
				return "", err
			}
		}
		return "", errors.New("no card has paid")
	})
	return pay, void
}
