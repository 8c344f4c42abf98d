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

// WithSandbox gives work a sandbox, and deletes it however the job ends.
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
