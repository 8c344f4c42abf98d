package sdk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime"
	"time"
	"unicode/utf8"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/sdk/api/newer"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// SubmitOption is an option of [Task.Submit], [Workflow.Submit] and [SubmitBatch].
type SubmitOption interface{ submitOption(*submitSettings) }

// submitFunc is an option that applies only to a submission.
type submitFunc func(*submitSettings)

func (o submitFunc) submitOption(s *submitSettings) { o(s) }

type submitSettings struct {
	job      apiv1.Job
	sent     submission        // the submission of job; embedded to save an allocation
	override []func(*settings) // options for all steps
	errs     []error
	deferred bool // the job is stored and submitted later, so a large input is not uploaded yet
}

// options returns the job's options, allocating them on first use.
func (s *submitSettings) options() *apiv1.JobOptions {
	if s.job.Options == nil {
		s.job.Options = new(apiv1.JobOptions)
	}
	return s.job.Options
}

// singleJobOnly reports whether an option is set that cannot apply to many jobs.
func (s *submitSettings) singleJobOnly() bool {
	return s.job.Id != "" || s.job.Key != "" || s.job.NotBeforeMs != 0 || s.job.GetOptions().GetStartByMs() != 0 || s.job.Signal != nil
}

func (s *submitSettings) fail(format string, args ...any) {
	s.errs = append(s.errs, fmt.Errorf(format, args...))
}

// JobID sets the job's ID, a ULID (see [NewJobID]), instead of generating one. An application that
// records the ID first can safely repeat the submission after a crash. If the ID exists with the
// same workflow name and input, Submit returns that job, even if options or steps have changed
// since; otherwise it fails with [ErrConflict].
func JobID(id string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if _, err := ulid.ParseStrict(id); err != nil {
			s.errs = append(s.errs, fmt.Errorf("JobID(%q): %w: not a ULID", id, ErrInvalid))
		}
		s.job.Id = id
	})
}

// NewJobID returns a new job ID.
func NewJobID() string { return ulid.MustNew(ulid.Now(), idEntropy).String() }

// idEntropy makes a process's job IDs ascend even within a millisecond, so that the nodes store the
// jobs of a bulk submission next to each other.
var idEntropy = &ulid.LockedMonotonicReader{MonotonicReader: ulid.Monotonic(rand.Reader, 0)}

// JobKey sets an idempotency key for the submission. For 24 h, and for as long as the job runs, a
// submission with the same key, workflow name and input returns the same job, even if it was purged
// or if options or steps have changed. One with another workflow or input fails with [ErrConflict].
// The key is shown with the job.
func JobKey(key string) SubmitOption {
	return submitFunc(func(s *submitSettings) { s.job.Key = key })
}

// StartAt schedules the job to start at t. The resolution is 1 ms.
func StartAt(t time.Time) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		s.job.NotBeforeMs = t.UnixMilli()
		if s.job.Options != nil {
			s.job.Options.StartInMs = 0
		}
	})
}

// RunIn delays the job by d. The cluster measures elapsed time from the submission, so wrong or
// adjusted clocks do not affect it.
func RunIn(d time.Duration) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if d < 0 {
			s.errs = append(s.errs, fmt.Errorf("RunIn(%v): %w: negative", d, ErrInvalid))
		}
		s.options().StartInMs = milliseconds(d)
		s.job.NotBeforeMs = time.Now().Add(d).UnixMilli() // for older clusters, which ignore StartInMs
	})
}

// Retain sets the job's retention: how long it is kept after it finishes.
func Retain(d time.Duration) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if d <= 0 {
			s.errs = append(s.errs, fmt.Errorf("Retain(%v): %w: not positive", d, ErrInvalid))
		}
		s.job.RetainMs = milliseconds(d)
	})
}

// submit implements Submit for tasks and workflows.
func submit(ctx context.Context, c *Client, u definition, in any, opts []SubmitOption) (*jobHandle, error) {
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, err
	}
	input, err := jsontype.Marshal(u.inputType(), in)
	if err != nil {
		return nil, fmt.Errorf("sdk: submit: %w: input: %w", ErrInvalid, err)
	}
	id, existing, err := c.SubmitRaw(ctx, RawJob{Graph: graph, Input: input}, append(u.submitDefaults(), opts...)...)
	if err != nil {
		return nil, err
	}
	if hasExternal(u.inputType()) {
		keepExternals(ctx, c, c.log, id, in)
	}
	return &jobHandle{id: id, client: c, existing: existing}, nil
}

// RawJob is an untyped job, for tools and for jobs whose Go types are not available.
type RawJob struct {
	Graph []byte // JSON, as returned by Workflow.Graph
	Input []byte // a JSON document
}

// SubmitRaw is the untyped form of Submit. existing reports that the job already existed.
func (c *Client) SubmitRaw(ctx context.Context, job RawJob, opts ...SubmitOption) (id string, existing bool, err error) {
	p, err := c.prepareToSend(ctx, job, opts)
	if err != nil {
		return "", false, fmt.Errorf("sdk: submit: %w", err)
	}
	if p.onDone != nil {
		defer func() { p.onDone.call(id, err) }()
	}
	one := c.submits.begin(ctx, 1)
	defer one.end()
	all := []*submission{p}
	one.send(all)
	if err := one.wait(all); err != nil {
		return "", false, fmt.Errorf("sdk: submit: %w", err)
	}
	if p.err != nil {
		return "", false, fmt.Errorf("sdk: submit: %w", p.err)
	}
	return p.result.Id, p.result.Existing, nil
}

// prepare builds the message of a job that is stored to be submitted later.
func (c *Client) prepare(ctx context.Context, job RawJob, opts []SubmitOption) (*submission, error) {
	p, err := c.prepareToSend(ctx, job, opts)
	if err == nil {
		p.onDone.call(p.job.Id, nil)
	}
	return p, err
}

// prepareToSend builds the message of a job, and uploads a large input. If it succeeds, the caller
// must call the submission's onDone.
func (c *Client) prepareToSend(ctx context.Context, job RawJob, opts []SubmitOption) (_ *submission, err error) {
	var s submitSettings
	for _, o := range opts {
		o.submitOption(&s)
	}
	if len(s.errs) > 0 {
		return nil, errors.Join(s.errs...)
	}
	if s.job.Id == "" {
		s.job.Id = NewJobID()
	}
	job, err = c.intercepted(ctx, job, &s)
	if s.sent.onDone != nil {
		defer func() {
			if err != nil {
				s.sent.onDone.call("", err)
			}
		}()
	}
	if err != nil {
		return nil, err
	}
	s.deriveUnique(job.Input)
	if job.Graph, err = s.overridden(job.Graph); err != nil {
		return nil, err
	}
	if c.cfg.Codec != nil {
		s.derivePartition(job)
	}
	doc, err := c.seal(job.Input)
	if err != nil {
		return nil, err
	}
	var input *apiv1.Value
	if s.deferred {
		input = &apiv1.Value{Inline: doc}
	} else if input, err = c.value(ctx, doc, false); err != nil {
		return nil, err
	}
	if s.job.Signal != nil {
		if s.job.Signal.Value, err = c.seal(s.job.Signal.Value); err != nil {
			return nil, err
		}
	}
	if err := s.checkUTF8(); err != nil {
		return nil, err
	}
	s.job.Graph = job.Graph
	s.job.Input = input
	s.job.Namespace = c.cfg.Namespace
	s.sent.job, s.sent.size = &s.job, len(job.Graph)+len(input.Inline)+64
	return &s.sent, nil
}

// checkUTF8 rejects strings that protobuf cannot encode. They would fail the whole request,
// including the jobs of other callers.
func (s *submitSettings) checkUTF8() error {
	if !utf8.ValidString(s.job.Key) {
		return fmt.Errorf("JobKey(%q): %w: not UTF-8", s.job.Key, ErrInvalid)
	}
	if s.job.Options == nil {
		return nil
	}
	if _, err := proto.Marshal(s.job.Options); err != nil {
		return fmt.Errorf("%w: an option is not UTF-8: %w", ErrInvalid, err)
	}
	return nil
}

// SubmitBatch is bulk enqueue: it submits one job per input in few requests, and starts sending
// while later inputs are still being encoded. Each job is stored atomically, but the call as a
// whole is not a transaction. For completion callbacks, see [Client.NewBatch].
//
// The jobs are returned in the order of the inputs. A job that was not stored is nil, and the error
// joins the reasons. If ctx has no deadline, the call fails after 30 s without progress.
func SubmitBatch[In, Out any](ctx context.Context, c *Client, u Submittable[In, Out], inputs []In, opts ...SubmitOption) ([]*Job[Out], error) {
	ids, existing, err := submitInputs(ctx, c, u.definition(), len(inputs), func(i int) any { return inputs[i] }, opts)
	jobs := make([]*Job[Out], len(ids))
	for i, id := range ids {
		if id != "" {
			jobs[i] = &Job[Out]{id: id, client: c, existing: existing[i]}
		}
	}
	return jobs, err
}

// submitInputs submits a job of u for each of n inputs, like submitAll.
func submitInputs(ctx context.Context, c *Client, u definition, n int, input func(int) any, opts []SubmitOption) (ids []string, existing []bool, err error) {
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, nil, err
	}
	typ := u.inputType()
	ids, existing, err = c.submitAll(ctx, n, append(u.submitDefaults(), opts...), func(i int) (RawJob, error) {
		doc, err := jsontype.Marshal(typ, input(i))
		if err != nil {
			return RawJob{}, fmt.Errorf("%w: input: %w", ErrInvalid, err)
		}
		return RawJob{Graph: graph, Input: doc}, nil
	})
	if hasExternal(typ) {
		for i, id := range ids {
			if id != "" {
				keepExternals(ctx, c, c.log, id, input(i))
			}
		}
	}
	return ids, existing, err
}

// Submittable is a [*Task] or a [*Workflow].
type Submittable[In, Out any] interface {
	Unit[In, Out]
	// Submit starts a job.
	Submit(ctx context.Context, c *Client, in In, opts ...SubmitOption) (*Job[Out], error)
}

// SubmitRawBatch is the untyped form of [SubmitBatch]. ids is in the order of jobs, with "" for a
// job that was not stored.
func (c *Client) SubmitRawBatch(ctx context.Context, jobs []RawJob, opts ...SubmitOption) (ids []string, err error) {
	ids, _, err = c.submitAll(ctx, len(jobs), opts, func(i int) (RawJob, error) { return jobs[i], nil })
	return ids, err
}

// submitAll submits n jobs. It sends the first ones while it is still encoding the rest, so that
// client and leader work in parallel.
func (c *Client) submitAll(ctx context.Context, n int, opts []SubmitOption, job func(int) (RawJob, error)) (ids []string, existing []bool, err error) {
	if n == 0 {
		return nil, nil, nil
	}
	var common submitSettings
	for _, o := range opts {
		o.submitOption(&common)
	}
	if common.job.Id != "" && n > 1 {
		common.fail("JobID applies only to a single job: %w", ErrInvalid)
	}
	if len(common.errs) > 0 { // report once what would fail every job
		return nil, nil, fmt.Errorf("sdk: submit: %w", errors.Join(common.errs...))
	}
	all := make([]*submission, n)
	call := c.submits.begin(ctx, n)
	defer call.end()
	ready := make([]*submission, 0, min(n, maxBatch))
	for i := range all {
		raw, err := job(i)
		if err == nil {
			all[i], err = c.prepareToSend(ctx, raw, opts)
		}
		if err == nil {
			ready = append(ready, all[i])
		} else {
			all[i] = &submission{call: call}
			all[i].finish(nil, err)
		}
		if len(ready) == maxBatch || i == n-1 {
			call.send(ready)
			ready = ready[:0]
			runtime.Gosched() // let the sender run now; another processor would be slow to pick it up
		}
	}
	err = call.wait(all)
	if len(c.cfg.OnSubmit) > 0 {
		reportDone(all, err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("sdk: submit: %w", err)
	}
	ids, existing = make([]string, n), make([]bool, n)
	var errs []error
	for i, p := range all {
		if p.err != nil {
			errs = append(errs, fmt.Errorf("sdk: submit: job %d: %w", i, p.err))
			continue
		}
		ids[i], existing[i] = p.result.Id, p.result.Existing
	}
	return ids, existing, errors.Join(errs...)
}

// send submits a batch in one request and delivers the results, retrying temporary failures until
// ctx is done. It calls onRetry after each try that leaves jobs without a result.
func (s *submitter) send(ctx context.Context, batch []*submission, o *callState, onRetry func()) {
	left := batch
	opts := callOptions{timeout: conn.TryTimeout, mutates: true, state: o}
	err := s.client.retry(ctx, opts, func(ctx context.Context, api apiv1connect.FanfoldClient) (err error) {
		if left, err = dropUnsupported(ctx, api, o.remaining(left)); err != nil {
			onRetry()
			return err
		}
		if len(left) == 0 {
			return nil
		}
		req := &apiv1.SubmitJobsRequest{Jobs: make([]*apiv1.Job, len(left))}
		for i, p := range left {
			req.Jobs[i] = p.job
		}
		res, err := s.call(ctx, api, req, left[0].size > maxBytes)
		if err != nil {
			onRetry()
			return err
		}
		if len(res.Results) != len(left) {
			return &APIError{Code: "INTERNAL", Message: fmt.Sprintf("submitted %d jobs but received %d results", len(left), len(res.Results))}
		}
		newer.Explain(ctx, api, res.Results)
		if left, err = deliver(left, res.Results); err != nil {
			onRetry()
		}
		return err
	})
	for _, p := range left {
		p.finish(nil, err)
	}
}

// dropUnsupported fails the jobs that an older node would misinterpret, and returns the others,
// which may belong to other callers.
func dropUnsupported(ctx context.Context, api apiv1connect.FanfoldClient, all []*submission) (left []*submission, err error) {
	left = all[:0]
	for i, p := range all {
		switch err := newer.CheckJob(ctx, api, p.job); {
		case err == nil:
			left = append(left, p)
		case connect.CodeOf(err) == connect.CodeFailedPrecondition:
			p.finish(nil, wireError(err))
		default:
			return append(left, all[i:]...), err
		}
	}
	return left, nil
}

// call sends one request, normally on a pooled stream. It uses a unary call if the node may reject
// the request for its size before reading it, if the client has interceptors or a custom HTTP
// client, or behind a proxy, where it also splits the request to fit the proxy's limit.
func (s *submitter) call(ctx context.Context, api apiv1connect.FanfoldClient, req *apiv1.SubmitJobsRequest, large bool) (*apiv1.SubmitJobsResponse, error) {
	proxied := s.client.router.Proxied(s.client.baseOf(api))
	if !large && !proxied && s.client.ownsHTTP && len(s.client.cfg.Interceptors) == 0 {
		return s.streams.submit(ctx, api, req)
	}
	if n := len(req.Jobs) / 2; proxied && n > 0 && req.SizeVT() > requestMax {
		first, err := s.call(ctx, api, &apiv1.SubmitJobsRequest{Jobs: req.Jobs[:n]}, false)
		if err != nil {
			return nil, err
		}
		rest, err := s.call(ctx, api, &apiv1.SubmitJobsRequest{Jobs: req.Jobs[n:]}, false)
		if err != nil { // hide its code, which may claim that nothing was stored
			return nil, fmt.Errorf("a part of the jobs was submitted: %s", plainText(err))
		}
		return &apiv1.SubmitJobsResponse{Results: append(first.Results, rest.Results...)}, nil
	}
	res, err := api.SubmitJobs(ctx, connect.NewRequest(req))
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

// deliver completes the submissions that have a final result. It returns the others, with the error
// that decides how to retry them.
func deliver(batch []*submission, results []*apiv1.SubmitResult) (left []*submission, err error) {
	var renewed *submitCall // avoids reading the clock for every job of a bulk submission
	for i, p := range batch {
		info := results[i].Error
		if info == nil {
			if p.call.renews && p.call != renewed {
				renewed = p.call
				renewed.progressed.Store(int64(time.Since(renewed.began)))
			}
			p.finish(results[i], nil)
			continue
		}
		switch info.Code {
		case "OVERLOADED", "NO_LEADER", "NOT_LEADER", "OUTCOME_UNKNOWN":
			left = append(left, p)
			err = apiError(info)
		default:
			p.finish(nil, apiError(info))
		}
	}
	return left, err
}
