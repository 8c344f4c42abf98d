package app

import "github.com/fanfold/fanfold/sdk"

func init() {
	releases[3] = func(a *App) {
		first := a.compensated(a.first, "undo-child", a.run)
		child := a.workflow("child-saga", func(in ref) ref { return chain(in, first) })
		a.add(Case{
			Name: "nested",
			Start: submit(a.workflow("nested", func(in ref) ref {
				return chain(sdk.ThenJob(in, child), a.slow, a.fail)
			})),
			Before: "nested.first nested.first.slow",
			After:  "nested.first.slow nested.first.slow.fail nested.first.undo-child",
			Want:   "FAILURE: rejected",
		}, Case{
			Name: "finally",
			Start: submit(a.workflow("finally", func(in ref) ref {
				sdk.Finally(in, a.last)
				return chain(in, a.slow)
			})),
			Before: "finally.slow", After: "finally.slow finally.last", Want: `"finally.slow"`,
		})
	}
}
