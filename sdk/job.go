package sdk

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// State is the state of a job or task, as the API and the command line name it.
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

// JobStatus is the status of a job, as the API reports it. See [apiv1.JobStatus] for its fields,
// and [StateOf] for its state as a [State].
type JobStatus = apiv1.JobStatus

// StateOf returns a job's state, for comparison with [Running], [Paused], [Success], [Failure] and
// [Canceled]. It never returns an activity, such as [Waiting]. For a nil status it returns "".
func StateOf(status *JobStatus) State { return State(status.GetState()) }

// StepStatus is the status of one step of a job.
type StepStatus = apiv1.StepStatus

// Job is a typed handle to a submitted job. It holds only the ID and is safe for concurrent use.
// [Task.Attach] and [Workflow.Attach] recreate it from the ID.
type Job[Out any] struct {
	id       string
	client   *Client
	existing bool
	hasData  bool // see dataHooks.CheckResult
}

// jobHandle is a Job without its type parameter. A pointer to it converts to any *Job.
type jobHandle struct {
	id       string
	client   *Client
	existing bool
	hasData  bool // see dataHooks.CheckResult
}

// ID returns the job's ID, a ULID.
func (j *Job[Out]) ID() string { return j.id }

// Existing reports whether Submit returned an existing job instead of creating one, because of
// [JobID], [JobKey], [Unique], [Throttle] or [Debounce].
func (j *Job[Out]) Existing() bool { return j.existing }

// Await waits until the job finishes or ctx is done, and returns the job's result. It survives
// failovers and has no default timeout. A failed or canceled job returns a [*JobError].
//
// If no worker can run the job for a few seconds, the client logs the reason once, and the error
// for an expired ctx includes it.
//
// If the cluster rejects the client's credentials, Await logs that at once, and returns [ErrDenied]
// after 30 s of such rejections. The job continues, so do not submit it again. Inside a handler,
// Await keeps waiting instead.
func (j *Job[Out]) Await(ctx context.Context) (Out, error) {
	var out Out
	err := j.client.awaitInto(ctx, j.id, &out, j.hasData)
	return out, err
}

// Status returns the job's current status. The read is linearizable.
func (j *Job[Out]) Status(ctx context.Context) (*JobStatus, error) { return j.client.Status(ctx, j.id) }

// Watch yields the job's status as it changes, at most once a second; see [Client.Watch].
func (j *Job[Out]) Watch(ctx context.Context) iter.Seq2[*JobStatus, error] {
	return j.client.Watch(ctx, j.id)
}

// Cancel cancels the job. See [Client.Cancel].
func (j *Job[Out]) Cancel(ctx context.Context, reason string) error {
	return j.client.Cancel(ctx, j.id, reason)
}

// Retry resumes a failed or canceled job. See [Client.Retry].
func (j *Job[Out]) Retry(ctx context.Context, answers ...Answers) error {
	return j.client.Retry(ctx, j.id, answers...)
}

// Purge deletes the job. See [Client.Purge].
func (j *Job[Out]) Purge(ctx context.Context) error { return j.client.Purge(ctx, j.id) }

// Status returns a job's current status. The read is linearizable.
func (c *Client) Status(ctx context.Context, id string) (*JobStatus, error) {
	res, err := c.unary(ctx, readCall, rpc.GetJob, &apiv1.GetJobRequest{Id: id, Namespace: c.cfg.Namespace})
	if err != nil {
		return nil, fmt.Errorf("sdk: status of job %s: %w", id, err)
	}
	return res.GetJob(), nil
}

// Watch yields the job's current status and then, at most once a second, the newest one if it has
// changed. It skips the statuses in between, and yields the final status without delay. It survives
// failovers, after which it may repeat a status. It stops after yielding an error, including that
// of ctx. A status includes no views: see [View.Follow].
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
		w := watch{client: c, request: &apiv1.WatchJobRequest{Id: id, Namespace: c.cfg.Namespace}}
		w.yield = func(m *apiv1.WatchJobResponse) bool { return yield(m.Job, nil) }
		if err := w.run(ctx); err != nil {
			yield(nil, fmt.Errorf("sdk: watch job %s: %w", id, err))
		}
	}
}

// watch is the state of one WatchJob call across reconnects.
type watch struct {
	client  *Client
	request *apiv1.WatchJobRequest
	yield   func(*apiv1.WatchJobResponse) bool
	pause   backoff
}

// run returns nil when the job has finished or yield has returned false.
func (w *watch) run(ctx context.Context) error {
	for {
		base, api := w.client.pick(ctx)
		err := w.stream(ctx, api)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if errors.Is(err, conn.ErrBetterRoute) {
			continue
		}
		v := w.client.classify(base, err)
		if v.final {
			return v.err
		}
		w.pause.wait(ctx, v)
	}
}

// errStreamEnded means that a node closed a stream without an error, as it does at shutdown.
var errStreamEnded = errors.New("the stream was ended")

// stream is run for one connection.
func (w *watch) stream(ctx context.Context, api apiv1connect.FanfoldClient) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := api.WatchJob(conn.Waiting(ctx), w.request)
	if err != nil {
		return err
	}
	defer stream.Close()
	for stream.Receive() {
		m := stream.Msg()
		w.pause.reset()
		if m.Job == nil {
			continue // a keep-alive message
		}
		if !w.yield(m) || State(m.Job.State).Ended() {
			return nil
		}
	}
	if stream.Err() == nil {
		return errStreamEnded
	}
	return stream.Err()
}

func (c *Client) readAll(ctx context.Context, what *apiv1.ReadValueRequest) ([]byte, error) {
	var b bytes.Buffer
	if err := c.read(ctx, what, &b); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// readPlain is read with decoding. With a codec it has to buffer the whole value.
func (c *Client) readPlain(ctx context.Context, what *apiv1.ReadValueRequest, w io.Writer) error {
	if c.cfg.Codec == nil {
		return c.read(ctx, what, w)
	}
	doc, err := c.readAll(ctx, what)
	if err == nil {
		doc, err = c.unseal(doc)
	}
	if err == nil {
		_, err = w.Write(doc)
	}
	return err
}

// ReadInput writes a job's input to w as JSON. This and the other Read methods write encoded values
// as stored if the client has no [Codec].
func (c *Client) ReadInput(ctx context.Context, id string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Input{Input: true}}, w)
}

// ReadResult streams a job's result to w as JSON, whatever its size. It returns [ErrNotEnded] for
// an unfinished job.
func (c *Client) ReadResult(ctx context.Context, id string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Result{Result: true}}, w)
}

// ReadStepResult writes one step's result to w as JSON. For an Each this is the list.
func (c *Client) ReadStepResult(ctx context.Context, id, step string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Step{Step: step}}, w)
}

// ReadPartial writes the available results of an Each to w, as a list in item order. The step may
// be running, done or failed.
func (c *Client) ReadPartial(ctx context.Context, id, step string, w io.Writer) error {
	return c.readPlain(ctx, &apiv1.ReadValueRequest{Id: id, What: &apiv1.ReadValueRequest_Step{Step: step}, Partial: true}, w)
}

// Result returns a finished job's result as JSON, without waiting. It returns [ErrNotEnded] for an
// unfinished job, a [*JobError] for a failed or canceled one, and [ErrNotFound] for an unknown ID.
func (c *Client) Result(ctx context.Context, id string) ([]byte, error) {
	res, err := c.jobWithResult(ctx, id)
	switch r := res.GetResult(); {
	case err != nil:
		return nil, fmt.Errorf("sdk: result of job %s: %w", id, err)
	case !State(res.GetJob().GetState()).Ended():
		return nil, fmt.Errorf("sdk: result of job %s: %w: it is %s", id, ErrNotEnded, res.GetJob().GetState())
	case State(r.GetState()) != Success:
		return nil, jobError(id, State(r.GetState()), r.GetError())
	case !r.GetLarge():
		return c.unsealRaw(r.GetResult())
	}
	var b bytes.Buffer
	if err := c.ReadResult(ctx, id, &b); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// jobWithResult reads a job's status, and its result if it has finished.
func (c *Client) jobWithResult(ctx context.Context, id string) (res *apiv1.GetJobResponse, err error) {
	q := &apiv1.GetJobRequest{Id: id, Namespace: c.cfg.Namespace, WithResult: true}
	return c.unary(ctx, readCall, rpc.GetJob, q)
}
