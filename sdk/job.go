package sdk

import (
	"context"
	"fmt"
	"iter"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// State is the state of a job or task, as the API, command line and dashboard name it.
type State string

// States of a job. Success, Failure and Canceled are final.
const (
	Running  State = "RUNNING"
	Paused   State = "PAUSED"
	Success  State = "SUCCESS"
	Failure  State = "FAILURE"
	Canceled State = "CANCELED"
)

// Activities of a job, as JobStatus.Activity reports them and [JobFilter] selects them. The job's
// State stays Running, except that a job which is Compensating has usually failed or been canceled.
const (
	Pending      State = "PENDING"      // queued
	Throttled    State = "THROTTLED"    // queued, and held back by a limit
	Started      State = "STARTED"      // on a worker
	Retrying     State = "RETRY"        // backing off after a failed attempt
	Scheduled    State = "SCHEDULED"    // waiting for its start time or a delay
	Waiting      State = "WAITING"      // for a signal or another job
	Compensating State = "COMPENSATING" // its compensation is running
)

// Ended reports whether a job's state is final.
func (s State) Ended() bool { return s == Success || s == Failure || s == Canceled }

// JobStatus is the status of a job, as the API reports it.
type JobStatus = apiv1.JobStatus

// StepStatus is the status of one step of a job.
type StepStatus = apiv1.StepStatus

// Job is a typed handle to a submitted job. It holds only the ID and is safe for concurrent use.
// [Task.Attach] and [Workflow.Attach] recreate it from the ID.
type Job[Out any] struct {
	id       string
	client   *Client
	existing bool
}

// jobHandle is a Job without its type parameter. A pointer to it converts to any *Job.
type jobHandle struct {
	id       string
	client   *Client
	existing bool
}

// ID returns the job's ID, a ULID.
func (j *Job[Out]) ID() string { return j.id }

// Existing reports whether Submit returned an existing job instead of creating one, because of
// [JobID], [JobKey], [Unique], [Throttle] or [Debounce].
func (j *Job[Out]) Existing() bool { return j.existing }

// Await waits until the job finishes or ctx is done, and returns the job's result. It survives
// failovers and has no default timeout. A failed or canceled job returns a [*JobError].
func (j *Job[Out]) Await(ctx context.Context) (Out, error) {
	var out Out
	err := j.client.awaitInto(ctx, j.id, &out)
	return out, err
}

// awaitInto waits for a job and decodes its result into out.
func (c *Client) awaitInto(ctx context.Context, id string, out any) error {
	data, err := c.awaitStored(ctx, id)
	if err != nil {
		return err
	}
	if data, err = c.unseal(data); err != nil {
		return fmt.Errorf("sdk: result of job %s: %w", id, err)
	}
	if err := decode(data, out); err != nil {
		return fmt.Errorf("sdk: job %s: %w", id, decodeError("result", data, pointee(out), err))
	}
	return nil
}

// Status returns the job's current status. The read is linearizable.
func (j *Job[Out]) Status(ctx context.Context) (*JobStatus, error) { return j.client.Status(ctx, j.id) }

// Watch yields the job's status as it changes. See [Client.Watch].
func (j *Job[Out]) Watch(ctx context.Context) iter.Seq2[*JobStatus, error] {
	return j.client.Watch(ctx, j.id)
}

// Cancel cancels the job. See [Client.Cancel].
func (j *Job[Out]) Cancel(ctx context.Context, reason string) error {
	return j.client.Cancel(ctx, j.id, reason)
}

// Retry resumes a failed or canceled job. See [Client.Retry].
func (j *Job[Out]) Retry(ctx context.Context) error { return j.client.Retry(ctx, j.id) }

// Purge deletes the job. See [Client.Purge].
func (j *Job[Out]) Purge(ctx context.Context) error { return j.client.Purge(ctx, j.id) }
