package durable

import "github.com/fanfold/fanfold/sdk"

// Lenient declares a function that records its runs as New of release 0.9 did.
func Lenient[In, Out any](name string, fn sdk.Func[In, Out], opts ...sdk.TaskOption) *sdk.Task[In, Out] {
	t := sdk.NewTask(name, fn, opts...)
	sdkInternals.Define(t, false)
	return t
}
