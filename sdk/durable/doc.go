// Package durable runs workflows that are written as ordinary Go functions (durable execution).
//
//	var Onboard = durable.Define("onboard", func(ctx context.Context, user User) (string, error) {
//		account, err := durable.Step(ctx, "create", func(ctx context.Context) (string, error) {
//			return accounts.Create(ctx, user, sdk.Key(ctx))
//		})
//		if err != nil {
//			return "", err
//		}
//		durable.Sleep(ctx, 3*24*time.Hour)
//		return durable.Call(ctx, SendTips, account)
//	})
//
// The cluster records the outcome of each operation in the job's journal. After a crash or a long
// wait, a worker runs the function again from the top, and the recorded operations return their
// outcomes at once (replay). So a function must be deterministic: I/O, random numbers and the clock
// belong in a [Step]. If the code does not fit a journal, that job is held; see [Changed] and [Check].
//
// A function that waits occupies no slot. When its job is canceled, or it leaves the worker's memory
// during a wait, the current operation does not return: the goroutine ends as by runtime.Goexit.
// Deferred calls run then, so they should only free local resources.
//
// Use the operations only on the function's own goroutine, and not inside a step. They panic if their
// context does not come from a durable function. Waits ignore the context's deadline.
//
// Durable functions require cluster version 7, or 6 for [New]. The guide is docs/guides/functions.md.
package durable
