package dashboard

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	maxSuggestions = 200                    // task names, and workflow names, that the form suggests
	suggestionJobs = 1000                   // newest jobs whose workflows are suggested
	lastJobTimeout = 700 * time.Millisecond // for finding a workflow's last job
)

// startView is the form for a new job, prefilled from the last job of its workflow, or from the job
// that is to run again.
type startView struct {
	Form             url.Values // the prefilled values
	Like             *apiv1.JobStatus
	Again            *jobdetail.Trace  // Like, if the new job inherits its settings
	Warnings         []string          // about the work of Again that would be done twice
	Search           *unfinishedSearch // for Like
	Cut              bool              // the input of Like is too large for a form
	Tasks, Workflows []string
}

func (v *startView) typed() url.Values { return v.Form }

func (d *dashboard) start(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	ns, name, like := q.Get("namespace"), strings.TrimSpace(q.Get("name")), strings.TrimSpace(q.Get("like"))
	v := &startView{Form: url.Values{"name": {name}}}
	var err error
	switch {
	case like != "":
		if v.Again, err = d.rootTrace(ctx, like, ns); err == nil {
			v.Like = v.Again.Job
			v.Form.Set("do", "job.again")
			preview := &apiv1.PreviewRerunRequest{Id: like, Namespace: ns, Fork: &apiv1.ForkPreview{}}
			plan, _ := call(ctx, d.api.PreviewRerun, preview) // not every role may preview
			v.Warnings = plan.GetWarnings()
		}
	case name != "":
		err = d.findLastJob(ctx, v, filter{Namespace: ns, Workflow: name})
	}
	if err != nil {
		return nil, err
	}
	if v.Like == nil {
		return v, d.suggest(ctx, ns, v)
	}
	input, err := d.read(ctx, &apiv1.ReadValueRequest{Id: v.Like.GetId(), Namespace: ns, What: &apiv1.ReadValueRequest_Input{Input: true}}, maxValueBytes)
	if err != nil {
		return nil, err
	}
	if v.Like.GetInputWrapped() {
		input.Text = string(inputOfFork([]byte(input.Text)))
	}
	v.Form.Set("name", v.Like.GetId())
	v.Cut = input.Cut
	if !v.Cut {
		v.Form.Set("input", input.Text)
	}
	return v, nil
}

// findLastJob finds the job that the Start form is filled from. That is no fork, whose graph may
// lack steps and whose input may have another job's results.
func (d *dashboard) findLastJob(ctx context.Context, v *startView, f filter) error {
	for _, limit := range []int{1, maxRows} {
		last, err := d.find(ctx, f, "", limit, lastJobTimeout)
		if err != nil {
			return err
		}
		v.Search = last.unfinished(f)
		if i := slices.IndexFunc(last.Jobs, func(j *apiv1.JobStatus) bool { return j.GetForkOf() == "" }); i >= 0 {
			v.Like = last.Jobs[i]
		}
		if v.Like != nil || len(last.Jobs) == 0 {
			break
		}
	}
	return nil
}

// suggest lists what can be started: the tasks that workers run, and the workflows of recent jobs.
func (d *dashboard) suggest(ctx context.Context, ns string, v *startView) error {
	workers, err := call(ctx, d.api.ListWorkers, &apiv1.ListWorkersRequest{Namespace: ns, Consistency: stale})
	if err != nil {
		return err
	}
	jobs, err := d.find(ctx, filter{Namespace: ns}, "", suggestionJobs, listTimeout)
	if err != nil {
		return err
	}
	tasks, workflows := map[string]bool{}, map[string]bool{}
	for _, w := range workers.GetWorkers() {
		for _, k := range w.GetKinds() {
			tasks[k.GetName()] = true
		}
	}
	for _, j := range jobs.Jobs {
		if !tasks[j.GetWorkflow()] {
			workflows[j.GetWorkflow()] = true
		}
	}
	first := func(names map[string]bool) []string {
		all := slices.Sorted(maps.Keys(names))
		return all[:min(len(all), maxSuggestions)]
	}
	v.Tasks, v.Workflows = first(tasks), first(workflows)
	return nil
}

// startLike submits a job with the graph of an existing job, a new input, and none of its settings.
func (d *dashboard) startLike(ctx context.Context, form url.Values) (string, error) {
	return d.submitLike(ctx, form, nil)
}

func (d *dashboard) submitLike(ctx context.Context, form url.Values, options *apiv1.JobOptions) (string, error) {
	input, err := inputField(form)
	if err != nil {
		return "", err
	}
	graph, err := d.encodedGraph(ctx, form.Get("name"), form.Get("namespace"))
	if err != nil {
		return "", err
	}
	return newJob(ctx, d.api, &apiv1.Job{Namespace: form.Get("namespace"), Graph: graph, Options: options}, input)
}

// runAgain forks a job from its beginning. Only a fork can inherit a scheduled time.
func (d *dashboard) runAgain(ctx context.Context, form url.Values) (string, error) {
	input, err := inputField(form)
	if err != nil {
		return "", err
	}
	ns := form.Get("namespace")
	trace, err := d.rootTrace(ctx, form.Get("name"), ns)
	if err != nil {
		return "", err
	}
	j := trace.Job
	q := &apiv1.ForkJobRequest{Id: j.GetId(), Namespace: ns, Input: &apiv1.Value{Inline: input}}
	if j.GetState() == "SUCCESS" { // "Run again" is that answer; any other job has the page of a fork
		q.Answers = &apiv1.Answers{Repeat: []string{"*"}}
	}
	fork, err := call(ctx, d.api.ForkJob, q)
	submittable := trace.TickMS == 0 && !j.GetInputWrapped()
	if connect.CodeOf(err) == connect.CodePermissionDenied && submittable { // the role submit may not fork
		return d.submitLike(ctx, form, &apiv1.JobOptions{
			Headers: j.GetHeaders(), Attributes: j.GetAttributes(), Partition: trace.Partition, Version: j.GetVersion(),
		})
	}
	if err != nil {
		return "", err
	}
	return address("job", "id", fork.GetId(), "namespace", ns), nil
}

// newJob submits a job, and returns the address of its page.
func newJob(ctx context.Context, api apiv1connect.FanfoldHandler, job *apiv1.Job, input []byte) (string, error) {
	job.Input = &apiv1.Value{Inline: input}
	res, err := call(ctx, api.SubmitJobs, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
	if err != nil {
		return "", err
	}
	if refused := res.GetResults()[0].GetError(); refused != nil {
		return "", errors.New(refused.GetMessage())
	}
	return address("job", "id", res.GetResults()[0].GetId(), "namespace", job.GetNamespace()), nil
}
