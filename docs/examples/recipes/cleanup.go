package recipes

import (
	"github.com/fanfold/fanfold/sdk"
)

// DeleteSandbox takes a sandbox's name. Deleting a missing one succeeds.
var DeleteSandbox = sdk.Declare[string, struct{}]("sandbox.delete")

// Sandboxed returns a workflow that runs work, and deletes its sandbox however it ends. Each step of
// work must create the sandbox if it is missing, because a retry resumes after the deletion.
func Sandboxed(work *sdk.Task[string, int]) *sdk.Workflow[string, int] {
	return sdk.NewWorkflow("sandboxed."+work.Name(), func(name sdk.Ref[string]) sdk.Ref[int] {
		sdk.Finally(name, DeleteSandbox)
		return sdk.Then(name, work)
	})
}
