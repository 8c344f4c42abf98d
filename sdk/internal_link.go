package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"reflect"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/advice"
	"github.com/fanfold/fanfold/sdk/internal/link"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// This file implements the interfaces of package link, which documents them.

type (
	linkedClients struct{}
	linkedWorkers struct{}
)

// linkedData is nil unless the program imports package data.
var linkedData link.Data[*Client]

func init() {
	link.Registered = link.SDK[*Client, *Worker, Registrable, Callee, SubmitOption, AnyOption]{
		Clients:   linkedClients{},
		Workers:   linkedWorkers{},
		Functions: linkedFunctions{},
		SetData:   func(d link.Data[*Client]) { linkedData = d },
	}
}

func (linkedClients) Namespace(c *Client) string { return c.cfg.Namespace }

func (linkedClients) HTTPClient(c *Client) *http.Client { return c.http }

func (linkedClients) SetAdvisor(c *Client, a advice.Advisor) { c.advisor = a }

func (linkedClients) DefaultLogger() *slog.Logger { return warnings() }

func (linkedClients) ReadValue(ctx context.Context, c *Client, q *apiv1.ReadValueRequest) ([]byte, error) {
	return c.readAll(ctx, q)
}

func (linkedClients) KnownJobs(ctx context.Context, c *Client, q *apiv1.KnownJobsRequest) (*KnownJobs, error) {
	q.Namespace = cmp.Or(q.Namespace, c.cfg.Namespace)
	return c.knownJobs(ctx, q)
}

func (linkedClients) Unseal(c *Client, doc []byte) ([]byte, error) { return c.unseal(doc) }

func (linkedClients) Encode(
	ctx context.Context, c *Client, unit Registrable, in any, opts []SubmitOption,
) (*apiv1.Job, error) {
	u := unit.definition()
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
	all := slices.Concat(u.submitDefaults(), opts, []SubmitOption{identify})
	p, err := c.prepare(ctx, RawJob{Graph: graph, Input: input}, all)
	if err != nil {
		return nil, err
	}
	if p.job.GetOptions().GetUnique().GetOnConflict() == string(Wait) {
		warn.Once(c.log, c.cfg.Namespace, "the outbox keeps no order: jobs that wait for a key run one at a time, "+
			"but not necessarily in the order in which they were enqueued")
	}
	return p.job, nil
}

func (linkedClients) Submit(ctx context.Context, c *Client, jobs []*apiv1.Job) []link.Outcome {
	outcomes := make([]link.Outcome, len(jobs))
	var all []*submission
	var positions []int
	for i, job := range jobs {
		input, err := c.value(ctx, job.GetInput().GetInline())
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
	if errors.Is(p.err, ErrOutcomeUnknown) || (errors.As(p.err, &api) && api.Code == "INTERNAL") {
		return true
	}
	return p.flight.Load().isUnknown()
}

func (linkedClients) Describe(unit Registrable, opts []SubmitOption) ([]byte, *apiv1.JobOptions, error) {
	u := unit.definition()
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, nil, err
	}
	var s submitSettings
	for _, o := range slices.Concat(u.submitDefaults(), opts) {
		o.submitOption(&s)
	}
	graph, err = overridden(graph, s.override)
	return graph, s.job.Options, err
}

func (linkedWorkers) Supervise(c *Client, s link.Supervisor[*Worker], labels map[string]string) {
	c.supervisor = s
	c.workerLabels = labels
}

func (linkedWorkers) Tasks(unit Registrable) (tasks []link.Task[Registrable]) {
	for _, core := range unit.definition().cores() {
		task := link.Task[Registrable]{Name: core.name, Lossy: core.lossy, Function: core.function, Run: core.run}
		if core.run != nil {
			task.Unit = handlerOf(core)
		}
		tasks = append(tasks, task)
	}
	return tasks
}

func (linkedWorkers) Wrap(task Registrable, around func(context.Context, func(context.Context) error) error) {
	core := task.definition().(*taskDef).core
	run := core.run
	core.run = func(ctx context.Context, input []byte) (result []byte, _ error) {
		err := around(ctx, func(ctx context.Context) (err error) {
			result, err = run(ctx, input)
			return err
		})
		return result, err
	}
}

func (linkedFunctions) IsPermanent(err error) bool { return errors.As(err, new(*permanentError)) }

func (linkedFunctions) HasExternal(t reflect.Type) bool { return hasExternal(t) }
