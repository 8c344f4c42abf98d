package app

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
)

func init() {
	correctInput = func(ctx context.Context, c *sdk.Client, id, input string) error {
		return c.Repair(ctx, id, sdk.RepairConfig{Input: input})
	}
	releases[9] = func(a *App) {
		first := a.compensated(a.first, "unwanted-undo", a.run)
		a.add(Case{
			Name: "kept",
			Start: submit(a.workflow("kept", func(in ref) ref {
				sdk.Finally(in, a.slow)
				return awaitApproval(chain(in, first, a.last))
			})),
			Advance: func(ctx context.Context, c *sdk.Client, id string) error {
				a.AwaitRuns(ctx, []string{"kept.first.last"})
				return c.CancelWithoutCompensation(ctx, id, "keep the effects")
			},
			Before: "kept.first kept.first.last kept.slow", After: "kept.slow", Want: "CANCELED",
		})
	}
}
