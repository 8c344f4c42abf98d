package app

import (
	"context"
	"sync/atomic"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func init() {
	releases[6] = func(a *App) {
		var isRewound atomic.Bool
		rewound := durable.Define("rewound", func(ctx context.Context, in string) (string, error) {
			first, err := step(ctx, in, "first", a.run)
			if err != nil {
				return "", err
			}
			if _, err := step(ctx, in, "repeated", a.run); err != nil {
				return "", err
			}
			return step(ctx, first, "slow", func(ctx context.Context, run string) (string, error) {
				if a.recording && !isRewound.Load() {
					return "", sdk.Permanent(errRejected)
				}
				return a.runSlowly(ctx, run)
			})
		})
		a.add(Case{
			Name: "rewound", Start: submit(register(a, rewound)),
			Advance: func(ctx context.Context, c *sdk.Client, id string) error {
				if _, err := Outcome(ctx, c, id); err != nil {
					return err
				}
				isRewound.Store(true)
				return c.RetryFrom(ctx, id, "repeated")
			},
			Before: "rewound.first rewound.repeated rewound.repeated rewound.first.slow",
			After:  "rewound.first.slow",
			Want:   `"rewound.first.slow"`,
		})
	}
}
