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
//	}, sdk.Timeout(time.Minute)) // for each attempt of a step
//
//	worker.Register(Onboard, SendTips) // the function, and all that it calls or compensates with
//
// The cluster records the outcome of each operation in the job's journal. After a crash or a long
// wait, a worker runs the function again from the top, and the recorded operations return their
// outcomes at once (replay). So a function must be deterministic: I/O, random numbers and the clock
// belong in a [Step]. If the code does not fit a journal, that job is held; see [Changed] and [Check].
//
// # Sagas
//
// A request that has returned an error may have had its effect, because its response can be lost.
// So a compensation exists before its request is sent, and finds the effect by the request's
// idempotency key. Pair each task with its compensation once, as [sdk.WithUndo] shows, and call the
// pairs:
//
//	var BookCar = sdk.WithUndo(bookCar, cancelCar)
//
//	var Trip = durable.Define("trip", func(ctx context.Context, t Itinerary) (string, error) {
//		if _, err := durable.Call(ctx, BookFlight, t); err != nil {
//			return "", err
//		}
//		return durable.Call(ctx, BookCar, t)
//	})
//
// A call that fails is compensated before it returns. If the function returns an error, or its job is
// canceled or times out, its successful calls are compensated in reverse order, back to the latest
// [Commit]. A function that returns nil keeps them. For an effect in a [Step], call
// [CompensateWithKey] before the step. Never compensate in a defer statement, which cannot run an
// operation once the job is canceled.
//
// # Deadlines
//
// To limit a call, give it [sdk.JobTimeout]. If that expires, the call fails, and so is
// compensated:
//
//	receipt, err := durable.Call(ctx, Charge, order, sdk.JobTimeout(time.Minute))
//
// To race calls against each other or a timer, use [First]. Waits ignore the deadline of their context.
//
// # Callbacks
//
// When another system reports the outcome of a request later, each request needs a signal of its
// own. Otherwise a late or doubled answer to one is taken for that of the next. [Receive] has the
// complete form. To ask a person, use [Ask].
//
// # Rules
//
// A function that waits occupies no slot. When its job is canceled, or it leaves the worker's memory
// during a wait, the current operation does not return: the goroutine ends as by runtime.Goexit.
// Deferred calls run then, so they should only free local resources.
//
// Use the operations only on the function's own goroutine, and not inside a step. They panic if their
// context does not come from a durable function.
//
// Test a function with sdktest.Explore, and check it with durablevet. The guide is
// docs/guides/functions.md.
package durable
