package recipes

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// CreateSandbox and DeleteSandbox take a sandbox's name. Deleting a missing one succeeds.
var (
	CreateSandbox = sdk.Declare[string, struct{}]("sandbox.create")
	DeleteSandbox = sdk.Declare[string, struct{}]("sandbox.delete")
)

// Sandboxed returns a workflow that runs work, and deletes its sandbox however it ends. Each step of
// work must create the sandbox if it is missing, because a retry resumes after the deletion.
func Sandboxed(work *sdk.Task[string, int]) *sdk.Workflow[string, int] {
	return sdk.NewWorkflow("sandboxed."+work.Name(), func(name sdk.Ref[string]) sdk.Ref[int] {
		sdk.Finally(name, DeleteSandbox)
		return sdk.Then(name, work)
	})
}

// WithSandbox gives work a sandbox, and deletes it however the job ends. A retry of the job repeats
// work and all that follows it, also in its callers, so all of that must be safe to repeat.
func WithSandbox(ctx context.Context, name string, work func() error) error {
	durable.Compensate(ctx, CreateSandbox.Name(), DeleteSandbox, name)
	if _, err := durable.Call(ctx, CreateSandbox, name); err != nil {
		return err
	}
	workErr := work()
	if _, err := durable.Call(ctx, DeleteSandbox, name); err != nil {
		return err
	}
	return workErr
}
