// Package link gives packages outbox and sdktest access to the internals of package sdk without
// exporting them to applications. Package sdk sets the functions when it is initialized. Values of
// its types are passed as any, because this package cannot import it.
package link

import (
	"context"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Outcome is the result of submitting one job.
type Outcome struct {
	Err error
	// Unknown reports that the job may exist despite Err.
	Unknown bool
}

// Task is one task of an sdk.Registrable.
type Task struct {
	Name string
	Unit any // an sdk.Registrable for this task alone; nil if it has no handler
	// Lossy says why the task's input or result does not survive JSON; nil if they do.
	Lossy error
}

var (
	// Namespace returns the namespace of an *sdk.Client.
	Namespace func(client any) string
	// Encode builds a submission, with an ID and an idempotency key, without contacting the
	// cluster. unit is an sdk.Submittable and opts a []sdk.SubmitOption. The input is inline
	// whatever its size.
	Encode func(ctx context.Context, client, unit, in, opts any) (*apiv1.Job, error)
	// Submit submits jobs that Encode has built, and takes ownership of them.
	Submit func(ctx context.Context, client any, jobs []*apiv1.Job) []Outcome
	// Describe returns the graph and the job options that a submission would have.
	Describe func(unit, opts any) ([]byte, *apiv1.JobOptions, error)
	// Tasks lists the tasks of an sdk.Registrable.
	Tasks func(unit any) []Task
	// SetIsolated tells an *sdk.Worker whether it is cut off from a running cluster, which a real
	// worker cannot know. It then stops all its tasks when its lease runs out.
	SetIsolated func(worker any, isolated bool)
	// Abandon ends the session of an *sdk.Worker whose Run has returned, as the end of its process would.
	Abandon func(worker any)
	// Context returns a handler's context for an attempt on an *sdk.Worker that is not running.
	Context func(ctx context.Context, worker any, task *apiv1.Assignment) context.Context
)
