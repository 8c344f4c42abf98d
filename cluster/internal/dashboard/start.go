package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// startJob submits a job by name, so that the cluster supplies the current graph. The name comes from
// the form's link, or else from a field.
func startJob(ctx context.Context, f *form) (saver, error) {
	name := f.param("workflow")
	nameField := new(field)
	if name == "" {
		nameField = bind(f, "name", "Workflow or task", &name, line(""))
		nameField.Required = true
	} else {
		f.Title = "Start " + name
	}
	checker := f.inputChecker(ctx)
	res, unknown := checker.GetWorkflow(&apiv1.GetWorkflowRequest{Namespace: f.namespace, Name: name})
	if unknown != nil && (checker.IsTransient(unknown) || f.sent.Get("workflow") != "") {
		return nil, unknown
	}
	isTask := unknown != nil || res.GetWorkflow().GetTask()
	queue := strings.TrimSpace(f.sent.Get("queue"))
	others, hasWorkers := f.otherQueues(ctx, name)
	if isTask || nameField.Required {
		in := bind(f, "queue", "Queue (only for a task)", new(string), line("the task's default"))
		if !isTask && queue != "" {
			in.Error = name + " is a workflow, whose steps have their own queues: leave this empty"
		} else if isTask && others != nil {
			in.Label = "Queue (its workers serve " + strings.Join(firstOf(others, maxRows).Rows, ", ") + ")"
			in.Hint = ""
			in.Required = true
		}
	}
	input, in := bindInput(f, res.GetWorkflow().GetExample())
	if unknown != nil && name != "" && !hasWorkers { // its job would wait until a worker runs such a task
		f.doubt(nameField, unknown)
	} else if f.r != nil {
		f.doubt(in, checker.Check(statusview.TypedInput{Namespace: f.namespace, Name: name, Input: input}))
	}
	return func(ctx context.Context) (err error) {
		job := new(apiv1.Job)
		if unknown == nil {
			job.Workflow = name
		}
		if unknown != nil || queue != "" {
			job.Graph, err = oneTask(name, queue)
		}
		if err != nil {
			return err
		}
		return f.submitJob(ctx, job, input)
	}, nil
}

// otherQueues returns the queues of a task's workers if none of them serves its default queue. That
// is usual for a step, which gets its queue from its workflow.
func (f *form) otherQueues(ctx context.Context, task string) (queues []string, hasWorkers bool) {
	res, _ := call(ctx, f.api.ListWorkers, &apiv1.ListWorkersRequest{Namespace: f.namespace, Consistency: stale})
	for _, w := range res.GetWorkers() {
		i := slices.IndexFunc(w.GetKinds(), func(k *apiv1.TaskKind) bool { return k.GetName() == task })
		if i < 0 {
			continue
		}
		hasWorkers = true
		var defaults struct{ Queue string }
		_ = json.Unmarshal([]byte(w.GetKinds()[i].GetDefaults()), &defaults) // there may be none
		if serves(w, cmp.Or(defaults.Queue, "default")) {
			return nil, true
		}
		for _, q := range w.GetQueues() {
			queues = append(queues, q.GetQueue())
		}
	}
	slices.Sort(queues)
	return slices.Compact(queues), hasWorkers
}

// bindInput adds the field for a new job's input, and returns what the user saw in it. That is not
// always the sample, which a deploy can change while the form is open.
func bindInput(f *form, sample string) ([]byte, *field) {
	in := bind(f, "input", "Input (JSON)", new([]byte(sample)), document)
	input, err := parseJSON(f.sent.Get("input"))
	if err != nil {
		in.Error = err.Error()
	}
	return input, in
}

// submitJob gives the job an ID that a second click repeats.
func (f *form) submitJob(ctx context.Context, job *apiv1.Job, input []byte) error {
	job.Id = derivedID(f.sent)
	job.Namespace = f.namespace
	job.Input = &apiv1.Value{Inline: input}
	res, err := call(ctx, f.api.SubmitJobs, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
	if err != nil {
		return err
	}
	if refused := res.GetResults()[0].GetError(); refused != nil {
		return errors.New(refused.GetMessage())
	}
	f.to = address("job", "id", res.GetResults()[0].GetId(), "namespace", f.namespace)
	return nil
}

// runAgain forks a job from its beginning. Only a fork can inherit a scheduled time.
func runAgain(ctx context.Context, f *form) (saver, error) {
	trace, err := f.rootTrace(ctx, f.name, f.namespace)
	if err != nil {
		return nil, err
	}
	j := trace.Job
	if j.GetUndoOf() != "" {
		return nil, notFound("a compensation job cannot run again: that would repeat its effects")
	}
	old, err := f.read(ctx, &apiv1.ReadValueRequest{
		Id: f.name, Namespace: f.namespace, What: &apiv1.ReadValueRequest_Input{Input: true},
	}, maxInputBytes)
	if err != nil {
		return nil, err
	}
	if j.GetInputWrapped() {
		old.Text = string(inputOfFork([]byte(old.Text)))
	}
	f.Notes = notesOnRerun(trace)
	preview := &apiv1.PreviewRerunRequest{Id: f.name, Namespace: f.namespace, Fork: &apiv1.ForkPreview{}}
	plan, _ := call(ctx, f.api.PreviewRerun, preview) // not every role may preview
	for _, warning := range plan.GetWarnings() {
		f.Notes = append(f.Notes, "Warning: "+warning+".")
	}
	q := &apiv1.ForkJobRequest{Id: f.name, Namespace: f.namespace, NewId: derivedID(f.sent)}
	if old.Cut {
		f.Notes = append(f.Notes, "It gets the same input, which is too large for this form.")
	} else {
		input, in := bindInput(f, old.Text)
		q.Input = &apiv1.Value{Inline: input}
		if in.isChanged {
			f.doubt(in, f.inputChecker(ctx).CheckCorrection(f.namespace, f.name, "", input))
		}
	}
	if j.GetState() == "SUCCESS" { // "Run again" is that answer; any other job has the page of a fork
		q.Answers = &apiv1.Answers{Repeat: []string{"*"}}
	}
	return func(ctx context.Context) error {
		fork, err := call(ctx, f.api.ForkJob, q)
		f.to = address("job", "id", fork.GetId(), "namespace", f.namespace)
		submittable := trace.TickMS == 0 && !j.GetInputWrapped() && !old.Cut
		if connect.CodeOf(err) != connect.CodePermissionDenied || !submittable {
			return err
		}
		graph, err := f.encodedGraph(ctx, f.name, f.namespace) // the role submit may not fork
		if err != nil {
			return err
		}
		return f.submitJob(ctx, &apiv1.Job{Graph: graph, Options: &apiv1.JobOptions{
			Headers: j.GetHeaders(), Attributes: j.GetAttributes(), Partition: trace.Partition, Version: j.GetVersion(),
		}}, q.Input.Inline)
	}, nil
}

// notesOnRerun says what a new run of a job inherits, and what it does not.
func notesOnRerun(trace *jobdetail.Trace) []string {
	j := trace.Job
	notes := []string{"The new job has that job's graph, even if " + j.GetWorkflow() + " has changed since."}
	add := func(applies bool, format string, args ...any) {
		if applies {
			notes = append(notes, fmt.Sprintf(format, args...))
		}
	}
	add(j.GetState() != "SUCCESS", "That job has not succeeded. Both jobs may do the work.")
	for _, name := range slices.Sorted(maps.Keys(j.GetHeaders())) {
		add(true, "It inherits the header %s=%s.", name, j.GetHeaders()[name])
	}
	for _, name := range slices.Sorted(maps.Keys(j.GetAttributes())) {
		add(true, "It inherits the attribute %s=%s.", name, j.GetAttributes()[name])
	}
	add(trace.Partition != "", "It inherits the fairness key %s.", trace.Partition)
	add(j.GetVersion() != "", "It is pinned, and waits for a worker of version %s.", j.GetVersion())
	add(trace.TickMS != 0, "It inherits the scheduled time %s UTC.", instant.format(trace.TickMS))
	add(j.GetUnique() != nil, "It does not take the unique key, so it may run beside a job that holds it.")
	add(j.GetInputWrapped(), "That job is a fork, and the new one reuses the same results. "+
		"To run every step, start from its original, job %s.", j.GetForkOf())
	return notes
}
