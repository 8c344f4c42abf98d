package sdk

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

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
	opts = append(u.submitDefaults(), opts...)
	external := hasExternal(u.inputType())
	if external {
		opts = withSummary(ctx, opts, in)
	}
	id, existing, err := c.SubmitRaw(ctx, RawJob{Graph: graph, Input: input}, opts...)
	if err != nil {
		return nil, err
	}
	if external {
		keepExternals(ctx, c, c.log, id, in)
	}
	return &jobHandle{id: id, client: c, existing: existing, hasData: external}, nil
}

// withSummary adds the option that sends a summary of the local files in the inputs, if there are any.
func withSummary(ctx context.Context, opts []SubmitOption, inputs any) []SubmitOption {
	if dataPackage == nil {
		return opts
	}
	summary := dataPackage.SummarizeInputs(ctx, inputs)
	return append(slices.Clip(opts), submitFunc(func(s *submitSettings) { s.summary = summary }))
}

// addSummary adds worker.SummaryHeader, unless the job's own headers come near their limits.
func (s *submitSettings) addSummary() {
	headers, size := map[string]string{worker.SummaryHeader: s.summary}, len(s.summary)
	for name, value := range s.options().Headers {
		headers[name], size = value, size+len(name)+len(value)
	}
	if len(headers) <= 16 && size <= 4<<10 {
		s.options().Headers = headers
	}
}

// RawJob is an untyped job, for tools and for jobs whose Go types are not available.
type RawJob struct {
	Graph []byte // JSON, as returned by Workflow.Graph
	Input []byte // a JSON document
}

// SubmitRaw is the untyped form of Submit. existing reports that the job already existed.
func (c *Client) SubmitRaw(ctx context.Context, job RawJob, opts ...SubmitOption) (id string, existing bool, err error) {
	checkClientCall(ctx)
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
		abandon(all, err)
		p = all[0]
	}
	if p.outcomeUnknown() {
		return "", false, fmt.Errorf("sdk: submit: %w", unknownJob(p.job, p.err))
	}
	if p.err != nil {
		return "", false, fmt.Errorf("sdk: submit: %w", p.err)
	}
	return p.result.Id, p.result.Existing, nil
}

// prepare builds the message of a job that is stored to be submitted later.
func (c *Client) prepare(ctx context.Context, job RawJob, opts []SubmitOption) (*submission, error) {
	checkClientCall(ctx)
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
	s.sent.givenID = s.job.Id != ""
	if !s.sent.givenID {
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
	if s.summary != "" {
		s.addSummary()
	}
	s.deriveUnique(job.Input)
	if job.Graph, err = s.overridden(job.Graph); err != nil {
		return nil, err
	}
	if c.cfg.Codec != nil {
		s.derivePartition(job, c.log)
	}
	doc, err := c.seal(job.Input)
	if err != nil {
		return nil, err
	}
	c.retain(s.job.Id, false, doc)
	var input *apiv1.Value
	if s.deferred {
		input = &apiv1.Value{Inline: doc}
	} else if input, err = c.value(ctx, doc); errors.Is(err, ErrOutcomeUnknown) {
		return nil, fmt.Errorf("the job was not sent, so it is safe to submit again: %w", err)
	} else if err != nil {
		return nil, err
	}
	if s.job.Signal != nil {
		if s.job.Signal.Value, err = c.seal(s.job.Signal.Value); err != nil {
			return nil, err
		}
		c.retain(s.job.Id, false, s.job.Signal.Value)
	}
	if err := s.checkUTF8(); err != nil {
		return nil, err
	}
	s.job.Graph = job.Graph
	s.job.Input = input
	s.job.Namespace = c.cfg.Namespace
	s.sent.job, s.sent.size = &s.job, len(s.job.Graph)+len(input.Inline)+64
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
// The jobs are returned in the order of the inputs. A job that is not known to be stored is nil,
// and the error joins the reasons. It is an [*OutcomeUnknownError] if some of those may exist. If
// ctx has no deadline, the call fails after 30 s without progress.
//
// With a key from [Unique], [Throttle], [Debounce] or [KeepLatest], the jobs are stored in the
// order of the inputs. If one fails for a temporary reason, such as a full queue, the later ones
// fail too.
func SubmitBatch[In, Out any](ctx context.Context, c *Client, u Submittable[In, Out], inputs []In, opts ...SubmitOption) ([]*Job[Out], error) {
	graph, err := u.definition().encodedGraph()
	if err != nil {
		return nil, err
	}
	opts = withSummary(ctx, opts, inputs)
	external := hasExternal(u.definition().inputType())
	ids, existing, err := submitInputs(ctx, c, u.definition(), graph, len(inputs), func(i int) any { return inputs[i] }, opts)
	jobs := make([]*Job[Out], len(ids))
	for i, id := range ids {
		if id != "" {
			jobs[i] = &Job[Out]{id: id, client: c, existing: existing[i], hasData: external}
		}
	}
	return jobs, err
}

// submitInputs submits a job of u for each of n inputs, like submitAll.
func submitInputs(
	ctx context.Context, c *Client, u definition, graph []byte, n int, input func(int) any, opts []SubmitOption,
) (ids []string, existing []bool, err error) {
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
// job that is not known to be stored.
func (c *Client) SubmitRawBatch(ctx context.Context, jobs []RawJob, opts ...SubmitOption) (ids []string, err error) {
	ids, _, err = c.submitAll(ctx, len(jobs), opts, func(i int) (RawJob, error) { return jobs[i], nil })
	return ids, err
}

// submitAll submits n jobs.
func (c *Client) submitAll(ctx context.Context, n int, opts []SubmitOption, job func(int) (RawJob, error)) (ids []string, existing []bool, err error) {
	checkClientCall(ctx)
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
	prepare := func(i int) (p *submission) {
		raw, err := job(i)
		if err == nil {
			p, err = c.prepareToSend(ctx, raw, opts)
		}
		if err != nil {
			p = &submission{err: err}
			p.finished.Store(true)
		}
		return p
	}
	all := make([]*submission, n)
	if common.job.GetOptions().GetUnique().GetKey() != "" {
		err = c.submitInOrder(ctx, all, prepare)
	} else {
		err = c.submitConcurrently(ctx, all, prepare)
	}
	return reportAll(all, err)
}

// submitConcurrently fills all with submissions and their outcomes, and returns the error of those
// that it has abandoned. It sends the first ones while it is still encoding the rest, so that
// client and leader work in parallel.
func (c *Client) submitConcurrently(ctx context.Context, all []*submission, prepare func(int) *submission) error {
	call := c.submits.begin(ctx, len(all))
	defer call.end()
	ready := make([]*submission, 0, min(len(all), maxBatch))
	for i := range all {
		p := prepare(i)
		all[i] = p
		if p.err == nil {
			ready = append(ready, p)
		} else {
			p.call = call
			p.finish(nil, p.err)
		}
		if len(ready) == maxBatch || i == len(all)-1 {
			call.send(ready)
			ready = ready[:0]
			runtime.Gosched() // let the sender run now; another processor would be slow to pick it up
		}
	}
	err := call.wait(all)
	if err != nil {
		abandon(all, err)
	}
	return err
}

// reportAll calls the callbacks of a bulk submission, and returns its results.
func reportAll(all []*submission, callErr error) (ids []string, existing []bool, err error) {
	ids = make([]string, len(all))
	existing = make([]bool, len(all))
	var errs []error
	var unknown, abandoned bool
	for i, p := range all {
		p.onDone.call(p.result.GetId(), p.err)
		if p.err == nil {
			ids[i], existing[i] = p.result.Id, p.result.Existing
			continue
		}
		unknown = unknown || p.outcomeUnknown()
		abandoned = abandoned || p.abandoned
		if !p.abandoned {
			errs = append(errs, fmt.Errorf("sdk: submit: job %d: %w", i, p.err))
		}
	}
	if abandoned {
		errs = append(errs, fmt.Errorf("sdk: submit: %w", callErr))
	}
	if unknown {
		return ids, existing, unknownJobs(all, errors.Join(errs...))
	}
	return ids, existing, errors.Join(errs...)
}

// Submission is a job that is about to be submitted. A [SubmitInterceptor] may inspect and change
// it.
type Submission struct {
	Job     RawJob            // a Codec encodes Input only after the interceptors have run
	ID      string            // the job's ID; read only
	Key     string            // JobKey; read only
	Headers map[string]string // nil if there are none; handlers read them with Headers

	onDone callbacks
}

// OnDone registers f to be called once with the outcome of the submission, before Submit returns:
// the ID of the job, which may be an existing one, or the error. For a job that is only stored to
// be submitted later, as by a schedule, f is called as soon as the job is encoded.
func (s *Submission) OnDone(f func(id string, err error)) { s.onDone = append(s.onDone, f) }

type callbacks []func(id string, err error)

func (c callbacks) call(id string, err error) {
	for _, f := range c {
		f(id, err)
	}
}

// Header adds a header.
func (s *Submission) Header(name, value string) {
	if s.Headers == nil {
		s.Headers = map[string]string{}
	}
	s.Headers[name] = value
}

// SubmitInterceptor is client middleware. It is called once for every job before the job is sent,
// for example to add a trace header, to validate or to count. If it returns an error, the
// submission fails and nothing is sent.
type SubmitInterceptor func(ctx context.Context, s *Submission) error

// intercepted runs the submit interceptors and returns the job as they left it.
func (c *Client) intercepted(ctx context.Context, job RawJob, s *submitSettings) (RawJob, error) {
	if len(c.cfg.OnSubmit) == 0 {
		return job, nil
	}
	sub := &Submission{Job: job, ID: s.job.Id, Key: s.job.Key, Headers: s.job.GetOptions().GetHeaders()}
	for _, f := range c.cfg.OnSubmit {
		err := f(ctx, sub)
		s.sent.onDone = sub.onDone
		if err != nil {
			return job, fmt.Errorf("interceptor: %w", err)
		}
	}
	if len(sub.Headers) > 0 {
		s.options().Headers = sub.Headers
	}
	return sub.Job, nil
}
