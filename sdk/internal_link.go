package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/link"
)

// This file implements the functions of package link, which documents them.

func init() {
	link.Namespace = func(client any) string { return client.(*Client).cfg.Namespace }
	link.Encode = encodeDeferred
	link.Submit = submitDeferred
	link.Describe = describeSubmission
	link.Tasks = listTasks
	link.Supervise = func(client any, s link.Supervisor) { client.(*Client).supervisor = s }
	link.HTTPClient = func(client any) *http.Client { return client.(*Client).http }
	link.DefaultLogger = warnings
	link.Abandon = func(worker any) { worker.(*Worker).abandon() }
	link.SetIsolated = func(worker any, isolated bool) { worker.(*Worker).isolated.Store(isolated) }
	link.Context = detachedContext
	link.InputSummary = func(ctx context.Context) string { return attemptOf(ctx, "Headers").msg.Headers[link.SummaryHeader] }
	link.InTask = func(ctx context.Context) bool { return ctx.Value(attemptKey{}) != nil }
	link.IsPermanent = func(err error) bool { return errors.As(err, new(*permanentError)) }
	link.LocatePanic = locatePanic
}

func encodeDeferred(ctx context.Context, client, unit, in, opts any) (*apiv1.Job, error) {
	u := unit.(Registrable).definition()
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, err
	}
	if in != nil && hasExternal(reflect.TypeOf(in)) {
		return nil, fmt.Errorf("%w: the input type %T refers to external data, which could be deleted before the job exists", ErrInvalid, in)
	}
	input, err := encodeAny(in)
	if err != nil {
		return nil, fmt.Errorf("%w: input: %w", ErrInvalid, err)
	}
	// An ID alone does not outlive a purged job, so every job gets a key too.
	identify := submitFunc(func(s *submitSettings) {
		if s.job.Id != "" {
			s.fail("JobID: %w: the outbox generates the ID; use JobKey to deduplicate", ErrInvalid)
		}
		s.deferred, s.job.Id = true, NewJobID()
		s.job.Key = cmp.Or(s.job.Key, "outbox/"+s.job.Id)
	})
	all := slices.Concat(u.submitDefaults(), opts.([]SubmitOption), []SubmitOption{identify})
	p, err := client.(*Client).prepare(ctx, RawJob{Graph: graph, Input: input}, all)
	if err != nil {
		return nil, err
	}
	return p.job, nil
}

func submitDeferred(ctx context.Context, client any, jobs []*apiv1.Job) []link.Outcome {
	c := client.(*Client)
	outcomes := make([]link.Outcome, len(jobs))
	var all []*submission
	var positions []int
	for i, job := range jobs {
		input, err := c.value(ctx, job.GetInput().GetInline(), false)
		outcomes[i].Err = cmp.Or(err, ctx.Err())
		if outcomes[i].Err != nil {
			continue
		}
		job.Input = input
		all = append(all, &submission{job: job, size: job.SizeVT()})
		positions = append(positions, i)
	}
	if len(all) == 0 {
		return outcomes
	}
	call := c.submits.begin(ctx, len(all))
	defer call.end()
	call.send(all)
	err := call.wait(all)
	for k, p := range all {
		if err != nil { // the submissions may still be in flight, and must not be read
			outcomes[positions[k]] = link.Outcome{Err: err, Unknown: errors.Is(err, ErrOutcomeUnknown)}
		} else if p.err != nil {
			outcomes[positions[k]] = link.Outcome{Err: p.err, Unknown: p.mayExist()}
		}
	}
	return outcomes
}

// mayExist reports whether a failed submission may have created its job, for example in an earlier
// try whose response was lost.
func (p *submission) mayExist() bool {
	var api *APIError
	if errors.Is(p.err, ErrOutcomeUnknown) || errors.As(p.err, &api) && api.Code == "INTERNAL" {
		return true
	}
	o := p.flight.Load()
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.unknown
}

func describeSubmission(unit, opts any) ([]byte, *apiv1.JobOptions, error) {
	u := unit.(Registrable).definition()
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, nil, err
	}
	var s submitSettings
	for _, o := range slices.Concat(u.submitDefaults(), opts.([]SubmitOption)) {
		o.submitOption(&s)
	}
	graph, err = overridden(graph, s.override)
	return graph, s.job.Options, err
}

func listTasks(unit any) (tasks []link.Task) {
	for _, core := range unit.(Registrable).definition().cores() {
		task := link.Task{Name: core.name, Lossy: core.lossy}
		if core.run != nil {
			task.Unit = handlerOf(core)
		}
		tasks = append(tasks, task)
	}
	return tasks
}

// detachedContext creates an attempt that its session does not run, so the session drops its logs
// and progress instead of queueing them for a stream.
func detachedContext(ctx context.Context, worker any, task *apiv1.Assignment) context.Context {
	a := &attempt{session: newSession(ctx, worker.(*Worker)), msg: task, fence: fenceOf(task.Fence)}
	a.ctx = context.WithValue(ctx, attemptKey{}, a)
	return a.ctx
}
