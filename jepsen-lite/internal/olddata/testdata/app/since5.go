package app

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func init() {
	releases[5] = func(a *App) {
		a.addFunctions("strict", durable.Define[string, string])
		held := durable.Define("held", func(ctx context.Context, in string) (string, error) {
			first, err := step(ctx, in, "first", a.run)
			if a.recording {
				panic("a bug that today's code has fixed")
			}
			return first, err
		})
		a.add(Case{
			Name: "held", Start: submit(register(a, held)),
			Before: "held.first", Want: `"held.first"`,
		}, Case{
			Name: "interrupted", Start: submit(a.task("at-most-once", a.runSlowly, sdk.AtMostOnce())),
			Before: "interrupted.at-most-once", Want: "FAILURE",
		})
	}
}
