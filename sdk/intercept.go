package sdk

import (
	"context"
	"fmt"
)

// Handler runs one attempt of a task, with JSON input and result. Its context works with [Info],
// [Log], [Headers] and the other functions for handlers.
type Handler func(ctx context.Context, input []byte) (result []byte, err error)

// Interceptor is worker middleware. It wraps every attempt, for example for tracing, metrics,
// tenancy, or setup and teardown.
//
// An interceptor calls next once, with a context derived from its own, and may change the input and
// the result. If it returns an error without calling next, that error is the attempt's, and the
// task's retry policy applies. A handler's panic propagates through it. It sees plain values: the
// codec decodes before it and encodes after it.
type Interceptor func(ctx context.Context, input []byte, next Handler) (result []byte, err error)

// intercept wraps a handler in the worker's interceptors, with the first one outermost.
func (w *Worker) intercept(run Handler) Handler {
	for i := len(w.cfg.Interceptors) - 1; i >= 0; i-- {
		around, next := w.cfg.Interceptors[i], run
		run = func(ctx context.Context, input []byte) ([]byte, error) { return around(ctx, input, next) }
	}
	return run
}

// Submission is a job that is about to be submitted. A [SubmitInterceptor] may inspect and change
// it.
type Submission struct {
	Job     RawJob            // Input is encoded after the interceptors have run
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

// reportDone calls the callbacks of a bulk submission. If the call as a whole has failed, the
// submissions may still be in flight, and their results must not be read.
func reportDone(all []*submission, callErr error) {
	for _, p := range all {
		if callErr != nil {
			p.onDone.call("", callErr)
		} else {
			p.onDone.call(p.result.GetId(), p.err)
		}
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

// Header attaches metadata, such as a trace or tenant ID, to a job. All its handlers can read it
// with [Headers]. A job may have 32 headers and 8 KiB of them in total.
func Header(name, value string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		o := s.options()
		if o.Headers == nil {
			o.Headers = map[string]string{}
		}
		o.Headers[name] = value
	})
}
