package flows

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// release is one build of a repair shop's application: its version, workflow and tasks.
type release struct {
	version string
	repair  *sdk.Workflow[string, string]
	kept    []sdk.Registrable // removed tasks that older jobs may still need
}

// The second release replaces the billing step with a debit, and changes how repair.look behaves.
func releases() (first, second release) {
	look := func(version string) *sdk.Task[string, string] {
		return sdk.NewTask("repair.look", func(_ context.Context, thing string) (string, error) { return thing + ", seen by " + version, nil })
	}
	bill := sdk.NewTask("repair.bill", func(_ context.Context, thing string) (string, error) { return thing + ", billed", nil })
	debit := sdk.NewTask("repair.debit", func(_ context.Context, thing string) (string, error) { return thing + ", debited", nil })
	repair := func(look, pay *sdk.Task[string, string]) *sdk.Workflow[string, string] {
		return sdk.NewWorkflow("repair", func(thing sdk.Ref[string]) sdk.Ref[string] {
			return sdk.Then(sdk.Then(thing, look, sdk.Delay(24*time.Hour)), pay)
		})
	}
	return release{version: "v1", repair: repair(look("v1"), bill)}, release{version: "v2", repair: repair(look("v2"), debit), kept: []sdk.Registrable{bill}}
}

// serve runs a worker that advertises the release's version.
func (r release) serve(ctx context.Context, client *sdk.Client) error {
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Version: r.version})
	worker.Register(r.repair)
	worker.Register(r.kept...)
	return worker.Run(ctx)
}

// submit starts a job that only workers of the same release may run.
func (r release) submit(ctx context.Context, client *sdk.Client, thing string) (*sdk.Job[string], error) {
	return r.repair.Submit(ctx, client, thing, sdk.OnVersion(r.version))
}
