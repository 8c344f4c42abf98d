package app

import (
	"context"
	"strings"

	"github.com/fanfold/fanfold/sdk"
)

// correctInput retries a failed job with another input. Today's client lacks the method that 0.8
// has for this, so the call goes through an interface. Later releases replace the function.
var correctInput = func(ctx context.Context, c *sdk.Client, id, input string) error {
	type client interface {
		RetryWithInput(ctx context.Context, id string, v any) error
	}
	return any(c).(client).RetryWithInput(ctx, id, input)
}

func init() {
	releases[8] = func(a *App) {
		check := a.task("check-retried", func(ctx context.Context, run string) (string, error) {
			if !strings.HasPrefix(run, "retried") {
				return "", sdk.Permanent(errRejected)
			}
			return a.runSlowly(ctx, "retried")
		})
		a.add(Case{
			Name:  "retried",
			Start: submitWith(a.workflow("retried", func(in ref) ref { return chain(in, check) }), "wrong"),
			Advance: func(ctx context.Context, c *sdk.Client, id string) error {
				if _, err := Outcome(ctx, c, id); err != nil {
					return err
				}
				return correctInput(ctx, c, id, "retried")
			},
			Before: "retried", After: "retried", Want: `"retried"`,
		})
	}
}
