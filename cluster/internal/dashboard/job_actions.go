package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// job reads the form's job from the leader.
func (f *form) job(ctx context.Context) (*apiv1.JobStatus, error) {
	res, err := call(ctx, f.api.GetJob, &apiv1.GetJobRequest{Id: f.name, Namespace: f.namespace})
	return res.GetJob(), err
}

// saving returns the saver that makes one call.
func saving[Q, R any](method func(context.Context, *Q) (*R, error), q *Q) saver {
	return func(ctx context.Context) error {
		_, err := method(ctx, q)
		return err
	}
}

// changeInput replaces the input of a job, or of one of its waiting tasks.
func changeInput(ctx context.Context, f *form) (saver, error) {
	j, err := f.job(ctx)
	if err != nil {
		return nil, err
	}
	q := &apiv1.ChangeInputRequest{
		Id: f.name, Namespace: f.namespace, Step: f.param("step"), Input: new(apiv1.Value), Answers: answersOf(f.sent),
	}
	offer := func(title, step string) {
		href := address("form", "do", f.Do, "name", f.name, "namespace", f.namespace, "back", f.Back, "step", step)
		f.Tabs = append(f.Tabs, tab{Title: title, Href: href, Here: step == q.Step})
	}
	offer("the whole job", "")
	box := f.readInputBox(ctx, j)
	for i, s := range firstOf(j.GetSteps(), maxFormSteps).Rows {
		if s.Kind == "task" && slices.Contains([]string{"BLOCKED", "SCHEDULED", "PENDING", "RETRY"}, s.State) {
			offer("step "+s.GetName()+" only", s.GetName())
		}
		if s.GetName() == q.Step {
			what := &apiv1.ReadValueRequest_Task{Task: &apiv1.Task{Step: uint32(i)}}
			doc, _ := f.read(ctx, &apiv1.ReadValueRequest{Id: f.name, Namespace: f.namespace, What: what},
				maxInputBytes)
			box = inputBoxOf(nil, doc)
		}
	}
	f.edits("")
	f.Notes = []string{cmp.Or(box.Missing, "Tasks that start from now on get the new input.")}
	q.Input.Inline = []byte(box.Text)
	in := bind(f, "input", "Input (JSON)", &q.Input.Inline, document)
	if in.Required = true; in.isChanged {
		f.doubt(in, f.inputChecker(ctx).CheckCorrection(f.namespace, f.name, q.Step, q.Input.Inline))
	}
	if adviser, ok := f.api.(jobdetail.Adviser); ok {
		asked, _ := adviser.ChangeQuestions(ctx, q) // the change is refused without their answers
		f.Questions = questionsOf(asked, f.sent)
	}
	return saving(f.api.ChangeInput, q), nil
}

func retryJob(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	input, err := editedInput(form)
	if err != nil {
		return "", err
	}
	if input != nil || form.Has("no_effect") {
		q := &apiv1.RetryJobWithInputRequest{
			Id: form.Get("name"), Namespace: form.Get("namespace"), Input: input, NoEffect: form["no_effect"],
			Answers: answersOf(form),
		}
		if input != nil {
			q.Step = form.Get("step")
		}
		_, err = call(ctx, api.RetryJobWithInput, q)
		return "", err
	}
	_, err = call(ctx, api.RetryJob, &apiv1.RetryJobRequest{
		Id: form.Get("name"), Namespace: form.Get("namespace"), From: form.Get("entry"), Resend: form.Has("resend"),
		Answers: answersOf(form),
	})
	return "", err
}

// forkJob starts a job that continues from a step of another, and redirects to it.
func forkJob(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	input, err := editedInput(form)
	if err != nil {
		return "", err
	}
	q := &apiv1.ForkJobRequest{
		Id: form.Get("name"), Namespace: form.Get("namespace"), From: form.Get("from"), Input: input,
		NewId: form.Get("new_id"), Answers: answersOf(form), Force: form.Has("force_fork"),
	}
	res, err := call(ctx, api.ForkJob, q)
	if err != nil {
		return "", err
	}
	return address("job", "id", res.GetId(), "namespace", q.Namespace), nil
}

// stepsAhead returns the names of the steps that have not started.
func stepsAhead(steps []*apiv1.StepStatus) (ahead []string) {
	for _, s := range firstOf(steps, maxFormSteps).Rows {
		if s.GetState() == "BLOCKED" || s.GetState() == "SCHEDULED" {
			ahead = append(ahead, s.GetName())
		}
	}
	return ahead
}

// holdJob sets a breakpoint.
func holdJob(ctx context.Context, f *form) (saver, error) {
	j, err := f.job(ctx)
	q := &apiv1.PauseJobRequest{Id: f.name, Namespace: f.namespace, Reason: actionReason}
	bind(f, "before", "Pause before step", &q.Before, oneOf(stepsAhead(j.GetSteps())...)).Required = true
	return saving(f.api.PauseJob, q), err
}

// bindJob pins a job's tasks to workers of one version.
func bindJob(ctx context.Context, f *form) (saver, error) {
	j, err := f.job(ctx)
	f.edits("")
	q := &apiv1.BindJobRequest{Id: f.name, Namespace: f.namespace, Version: j.GetVersion()}
	bind(f, "version", "From now on, only workers of this version run its tasks", &q.Version, line("any"))
	return saving(f.api.BindJob, q), err
}

// rollJobs moves the jobs that are pinned to one version to another.
func rollJobs(_ context.Context, f *form) (saver, error) {
	q := &apiv1.RollJobsRequest{Namespace: f.namespace, Workflow: f.name, From: f.param("from"), To: f.param("from")}
	f.edits("")
	bind(f, "version", "Version of the unfinished jobs that now run on "+cmp.Or(q.From, "any"), &q.To, line("any"))
	return func(ctx context.Context) error {
		for {
			res, err := call(ctx, f.api.RollJobs, q)
			if q.PageToken = res.GetNextPageToken(); q.PageToken == "" {
				return err
			}
		}
	}, nil
}

// setMap changes the settings of a map step.
func setMap(ctx context.Context, f *form) (saver, error) {
	j, err := f.job(ctx)
	q := &apiv1.SetMapRequest{Id: f.name, Namespace: f.namespace, Step: f.param("step")}
	s, unknown := stepOf(j, q.Step)
	if unknown != nil {
		return nil, cmp.Or(err, unknown)
	}
	f.edits("")
	f.Notes = []string{"Running items of step " + q.Step + " are not interrupted."}
	if bind(f, "parallel", "Maximum parallel items", &s.MaxParallel, number[uint32]("")).isChanged {
		q.MaxParallel = &s.MaxParallel
	}
	if bind(f, "tolerate", "Tolerated failures", &s.Tolerate, number[uint64]("0")).isChanged {
		q.Tolerate = &s.Tolerate
	}
	return saving(f.api.SetMap, q), nil
}

// moveJob changes the start time of a scheduled job.
func moveJob(ctx context.Context, f *form) (saver, error) {
	j, err := f.job(ctx)
	f.edits("")
	q := &apiv1.StartJobRequest{Id: f.name, Namespace: f.namespace, NotBeforeMs: j.GetStartsMs()}
	bind(f, "at", "Start time (UTC)", &q.NotBeforeMs, instant).Required = true
	return saving(f.api.StartJob, q), err
}

// oneTask returns the encoded graph of a job with a single task.
func oneTask(task, queue string) ([]byte, error) {
	b := dag.NewBuilder(task)
	b.Output(b.Task(task, dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Queue: queue}}))
	graph, err := b.Build()
	if err != nil {
		return nil, wording.Error(err)
	}
	return dag.Encode(graph), nil
}

// bindTask adds the fields of a graph that oneTask has built, or of none yet.
func bindTask(ctx context.Context, f *form, graph *[]byte, task, queue string) {
	in := bind(f, "task", "Task", &task, line(""))
	in.Required = true
	queueField := bind(f, "queue", "Queue", &queue, line("default"))
	if !queueField.isChanged && !in.isChanged {
		return
	}
	var err error
	if *graph, err = oneTask(task, queue); err != nil {
		in.Error = err.Error()
		return
	}
	// Either mistake would leave each job waiting for a worker.
	known, err := call(ctx, f.api.GetWorkflow, &apiv1.GetWorkflowRequest{Namespace: f.namespace, Name: task})
	if err == nil && !known.GetWorkflow().GetTask() {
		in.Error = task + " is a workflow, not a task. To schedule it, use its page under Workflows"
	} else if others, _ := f.otherQueues(ctx, task); others != nil && queue == "" {
		queueField.Error = "the task's workers serve only " + strings.Join(firstOf(others, maxRows).Rows, ", ")
	}
}
