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
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// This file and function_internals.go have what package sdk offers to the SDK's other packages, and
// not to applications. They reach it through package private.

type (
	clientHandle  = private.Handle[clientInternals]
	packageHandle = private.Static[internals]
)

// clientInternals gives access to a client's settings, and to the single stages of submitting a job
// and of reading a value.
type clientInternals struct{ *Client }

// internals has the functions that need no client. Every context is that of a handler, and every
// parameter of type any is a value of the application.
type internals struct{}

// dataHooks is what package sdk needs from package data. input and result are values of the
// application.
type dataHooks interface {
	// SummarizeInputs describes the local files that a job's input names, or returns "".
	SummarizeInputs(ctx context.Context, input any) string
	// ExampleOf returns an example input for a type of package data, or "".
	ExampleOf(t reflect.Type) string
	// CheckResult logs the warnings about a job that a client has awaited. result points to its
	// result, and hasData reports that its input or result can hold a source or a table.
	CheckResult(ctx context.Context, c *Client, log *slog.Logger, job string, result any, hasData bool)
}

// dataPackage is nil unless the program imports package data.
var dataPackage dataHooks

// SetData must be called during initialization.
func (internals) SetData(d dataHooks) { dataPackage = d }

// submitOutcome is the result of submitting one job.
type submitOutcome struct {
	Err error
	// Unknown reports that the job may exist despite Err.
	Unknown bool
}

// supervisor runs a worker by calling run.
type supervisor func(ctx context.Context, w *Worker, run func(context.Context) error) error

// unitTask is one task of a unit.
type unitTask struct {
	worker.Task // Run is nil if it has no handler
	Name        string
	Unit        Registrable // this task alone; nil if it has no handler
}

// KnownJobs is Client.KnownJobs for any request. The namespace defaults to the client's.
func (c clientInternals) KnownJobs(ctx context.Context, q *apiv1.KnownJobsRequest) (*KnownJobs, error) {
	q.Namespace = cmp.Or(q.Namespace, c.cfg.Namespace)
	return c.knownJobs(ctx, q)
}

// ReadValue downloads a value as it is stored.
func (c clientInternals) ReadValue(ctx context.Context, q *apiv1.ReadValueRequest) ([]byte, error) {
	return c.readAll(ctx, q)
}

// Unseal reverses the client's codec.
func (c clientInternals) Unseal(doc []byte) ([]byte, error) { return c.unseal(doc) }

func (c clientInternals) Namespace() string { return c.cfg.Namespace }

// HTTPClient returns the client's HTTP client, which may be changed before its first call.
func (c clientInternals) HTTPClient() *http.Client { return c.http }

// DefaultLogger returns the logger for a configuration that has none.
func (internals) DefaultLogger() *slog.Logger { return warnings() }

// Encode builds a submission, with an ID and an idempotency key, without contacting the
// cluster. The input is inline whatever its size.
func (c clientInternals) Encode(
	ctx context.Context, unit Registrable, in any, opts []SubmitOption,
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
	return p.job, nil
}

// Submit submits jobs that Encode has built, and takes ownership of them.
func (c clientInternals) Submit(ctx context.Context, jobs []*apiv1.Job) []submitOutcome {
	outcomes := make([]submitOutcome, len(jobs))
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
			outcomes[positions[k]] = submitOutcome{Err: err, Unknown: errors.Is(err, ErrOutcomeUnknown)}
		} else if p.err != nil {
			outcomes[positions[k]] = submitOutcome{Err: p.err, Unknown: p.mayExist()}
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

// Describe returns the graph and the job options that a submission would have.
func (internals) Describe(unit Registrable, opts []SubmitOption) ([]byte, *apiv1.JobOptions, error) {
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

// Supervise puts the future workers of a client under a supervisor, and gives them labels.
func (c clientInternals) Supervise(s supervisor, labels map[string]string) {
	c.supervisor = s
	c.workerLabels = labels
}

// Tasks lists the tasks of a unit, so that they can be registered one by one.
func (internals) Tasks(unit Registrable) (tasks []unitTask) {
	for _, core := range unit.definition().cores() {
		task := unitTask{Name: core.name, Function: core.function, Run: core.run}
		if core.run != nil {
			task.Unit = handlerOf(core)
		}
		tasks = append(tasks, task)
	}
	return tasks
}

// FormerTasks returns an option that registers tasks together with a workflow, although none of its
// steps runs them. They serve the stored graphs of earlier releases.
func (internals) FormerTasks(tasks []Registrable) WorkflowOption {
	return AnyOption(func(s *settings) {
		for _, task := range tasks {
			s.former = append(s.former, task.definition().cores()...)
		}
	})
}

// Wrap makes a new *Task call around for each attempt. run decodes the input, calls the
// handler and encodes its result.
func (internals) Wrap(task Registrable, around func(context.Context, func(context.Context) error) error) {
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

// IsPermanent reports whether an error wraps one from Permanent.
func (internals) IsPermanent(err error) bool { return errors.As(err, new(*permanentError)) }

// HasExternal reports whether values of a type can hold an External.
func (internals) HasExternal(t reflect.Type) bool { return hasExternal(t) }

// FirstURL returns the base URL of the client's first address.
func (c clientInternals) FirstURL() string { return c.firstURL }
