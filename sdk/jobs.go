package sdk

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// AwaitRaw is the untyped form of [Job.Await]: it returns the result as JSON. A client without a
// codec gets encoded values as they are stored.
func (c *Client) AwaitRaw(ctx context.Context, id string) ([]byte, error) {
	doc, err := c.awaitStored(ctx, id)
	if err != nil {
		return nil, err
	}
	if doc, err = c.unsealRaw(doc); err != nil {
		return nil, fmt.Errorf("sdk: result of job %s: %w", id, err)
	}
	return doc, nil
}

// awaitStored is AwaitRaw without decoding.
func (c *Client) awaitStored(ctx context.Context, id string) ([]byte, error) {
	r, err := c.awaits.await(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("sdk: await job %s: %w", id, err)
	}
	if r.Refused != nil {
		return nil, fmt.Errorf("sdk: await job %s: %w", id, apiError(r.Refused))
	}
	if err := jobError(id, State(r.State), r.Error); err != nil {
		var failed *JobError
		if errors.As(err, &failed) {
			failed.Undo = c.awaitUndo(ctx, id, r.Undo)
		}
		return nil, err
	}
	if !r.Large {
		return r.Result, nil
	}
	data, err := c.readAll(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}})
	if err != nil {
		return nil, fmt.Errorf("sdk: result of job %s: %w", id, err)
	}
	return data, nil
}

// awaitUndo waits for the compensation of a job and returns its outcome. One compensation job can
// follow another: first for the losers of a race, then for the rest.
func (c *Client) awaitUndo(ctx context.Context, id string, u *apiv1.UndoStatus) string {
	for u.GetState() == "UNDOING" {
		by, err := c.awaits.await(ctx, u.GetId())
		if err != nil || by.Refused != nil {
			break
		}
		if State(by.State) != Success {
			return "STUCK"
		}
		job, err := c.Status(ctx, id)
		if err != nil || job.GetUndo() == nil || job.GetUndo().GetId() == u.GetId() {
			return "UNDONE"
		}
		u = job.GetUndo()
	}
	return u.GetState()
}

// Status returns a job's current status. The read is linearizable.
func (c *Client) Status(ctx context.Context, id string) (*JobStatus, error) {
	var status *JobStatus
	err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.GetJob(ctx, connect.NewRequest(&apiv1.GetJobRequest{Id: id, Namespace: c.cfg.Namespace}))
		if err == nil {
			status = res.Msg.Job
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("sdk: status of job %s: %w", id, err)
	}
	return status, nil
}

// Watch yields the job's current status and every change, up to and including the final status. It
// survives failovers. It stops after yielding an error, including that of ctx.
//
//	for status, err := range client.Watch(ctx, id) {
//
//go:noinline
func (c *Client) Watch(ctx context.Context, id string) iter.Seq2[*JobStatus, error] {
	return func(yield func(*JobStatus, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		ctx, stopWatching := c.failIfUnreachable(ctx)
		defer stopWatching()
		w := watch{client: c, id: id, yield: yield}
		for !w.over {
			base, api := c.pick(ctx)
			err := w.stream(ctx, api)
			if w.over {
				return
			}
			if ctx.Err() != nil {
				yield(nil, fmt.Errorf("sdk: watch job %s: %w", id, context.Cause(ctx)))
				return
			}
			v := c.classify(base, err)
			if v.final {
				yield(nil, fmt.Errorf("sdk: watch job %s: %w", id, v.err))
				return
			}
			w.pause.wait(ctx, v)
		}
	}
}

// watch is the state of one Watch call across reconnects.
type watch struct {
	client *Client
	id     string
	yield  func(*JobStatus, error) bool
	over   bool // the job has finished, or the caller has left the loop
	pause  backoff
}

// errStreamEnded means that a node closed a stream without an error, as it does at shutdown.
var errStreamEnded = errors.New("the stream was ended")

func (w *watch) stream(ctx context.Context, api apiv1connect.FanfoldClient) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := api.WatchJob(ctx, connect.NewRequest(&apiv1.WatchJobRequest{Id: w.id, Namespace: w.client.cfg.Namespace}))
	if err != nil {
		return err
	}
	defer stream.Close()
	for stream.Receive() {
		w.pause.reset()
		status := stream.Msg().Job
		if status == nil {
			continue // a keep-alive message
		}
		w.over = !w.yield(status, nil) || State(status.State).Ended()
		if w.over {
			return nil
		}
	}
	if stream.Err() == nil {
		return errStreamEnded
	}
	return stream.Err()
}

// Cancel cancels a job. Tasks that have not started never will, and the contexts of running ones
// are canceled with cause [ErrJobCanceled]. No attempt starts after Cancel returns. It returns
// [ErrConflict] if the job has already succeeded or failed.
//
//go:noinline
func (c *Client) Cancel(ctx context.Context, id, reason string) error {
	return c.mutate(ctx, "cancel job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.CancelJob(ctx, connect.NewRequest(&apiv1.CancelJobRequest{Id: id, Reason: reason, Namespace: c.cfg.Namespace}))
		if err == nil && State(res.Msg.State) != Canceled {
			return &APIError{Code: "CONFLICT", Message: "it has ended before: " + res.Msg.State, kind: ErrConflict}
		}
		return err
	}, nil)
}

// Retry runs the failed and canceled steps of a finished job again, and keeps those that succeeded.
// It returns [ErrNotEnded] for an unfinished job.
//
//go:noinline
func (c *Client) Retry(ctx context.Context, id string) error {
	return c.mutate(ctx, "retry job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.RetryJob(ctx, connect.NewRequest(&apiv1.RetryJobRequest{Id: id, Namespace: c.cfg.Namespace}))
		return err
	}, ErrNotEnded)
}

// Start starts a scheduled job immediately. It has no effect on a job that has already started.
func (c *Client) Start(ctx context.Context, id string) error {
	return c.start(ctx, "start job "+id, &apiv1.StartJobRequest{Id: id})
}

// StartAt reschedules a job that is waiting for its start time. It returns [ErrConflict] if the job
// has already started.
func (c *Client) StartAt(ctx context.Context, id string, t time.Time) error {
	return c.start(ctx, "move job "+id, &apiv1.StartJobRequest{Id: id, NotBeforeMs: t.UnixMilli()})
}

func (c *Client) start(ctx context.Context, what string, req *apiv1.StartJobRequest) error {
	req.Namespace = c.cfg.Namespace
	return c.mutate(ctx, what, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.StartJob(ctx, connect.NewRequest(req))
		return err
	}, nil)
}

// Purge deletes a finished job and its results. It returns [ErrNotEnded] for an unfinished job.
//
//go:noinline
func (c *Client) Purge(ctx context.Context, id string) error {
	return c.mutate(ctx, "purge job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.PurgeJob(ctx, connect.NewRequest(&apiv1.PurgeJobRequest{Id: id, Namespace: c.cfg.Namespace}))
		return err
	}, ErrNotFound)
}

// mutate makes a call that changes state; what describes it in errors. done, if not nil, is the
// rejection that the call gets once it has taken effect. After a try with an unknown outcome, that
// rejection counts as success.
func (c *Client) mutate(ctx context.Context, what string, f func(context.Context, apiv1connect.FanfoldClient) error, done error) error {
	if err := c.retry(ctx, callOptions{timeout: conn.TryTimeout, mutates: true, doneErr: done}, f); err != nil {
		return fmt.Errorf("sdk: %s: %w", what, err)
	}
	return nil
}

// JobFilter selects jobs for [Client.List]. An empty field matches everything.
type JobFilter struct {
	// State is a job state, or an activity such as [Pending] or [Retrying]. With Queue or Task, only
	// the steps that match them count for the activity.
	State    State
	Workflow string
	// Queue and Task select the jobs that have such a step, and Partition those with this fairness key.
	Queue, Task, Partition string
	// Since and Until select the jobs that were created at or after Since, and before Until.
	Since, Until time.Time
	// Scheduled selects the jobs that are waiting for their start time. Their State is Running.
	Scheduled bool
	// Text is a case-insensitive search of a job's ID, key, headers, schedule, batch, names and
	// errors, and of the first 128 bytes of its input unless a codec has encoded it.
	Text string
	// Where selects the jobs that have these attributes; see [Attributes] and [SetAttributes]. It
	// is a pointer so that JobFilter is comparable.
	Where *Having
	// PartOf selects the child jobs ([ThenJob], [EachJob], [Expand]) of the job with this ID.
	PartOf string
}

// Having is a set of search attributes that a job must have.
type Having map[string]string

// List yields jobs, newest first, fetching them page by page. It may miss jobs that are submitted
// meanwhile, but yields none twice.
func (c *Client) List(ctx context.Context, f JobFilter) iter.Seq2[*JobStatus, error] {
	var where map[string]string
	if f.Where != nil {
		where = *f.Where
	}
	var created *apiv1.JobTime
	if !f.Since.IsZero() || !f.Until.IsZero() {
		created = &apiv1.JobTime{SinceMs: max(0, f.Since.UnixMilli())}
		if !f.Until.IsZero() {
			created.UntilMs = max(1, f.Until.UnixMilli())
		}
	}
	return pages(ctx, c, "list jobs",
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*JobStatus, string, error) {
			res, err := api.ListJobs(ctx, connect.NewRequest(&apiv1.ListJobsRequest{
				Namespace: c.cfg.Namespace, State: string(f.State), Workflow: f.Workflow, Scheduled: f.Scheduled,
				Text: f.Text, Where: where, PartOf: f.PartOf, PageToken: token,
				Queue: f.Queue, Task: f.Task, Partition: f.Partition, Time: created,
			}))
			if err != nil {
				return nil, "", err
			}
			return res.Msg.Jobs, res.Msg.NextPageToken, nil
		})
}
