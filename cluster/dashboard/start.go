package dashboard

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	maxSuggestions = 200                    // task names, and workflow names, that the form suggests
	suggestionJobs = 1000                   // newest jobs whose workflows are suggested
	lastJobTimeout = 700 * time.Millisecond // for finding a workflow's last job
)

// startView is the form for a new job, prefilled from the last job of its workflow.
type startView struct {
	Form             url.Values // the prefilled values
	Like             *apiv1.JobStatus
	Search           *unfinishedSearch // for Like
	Cut              bool              // the input of Like is too large for a form
	Tasks, Workflows []string
}

func (v *startView) typed() url.Values { return v.Form }

func (d *dashboard) start(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	ns, name, like := q.Get("namespace"), strings.TrimSpace(q.Get("name")), strings.TrimSpace(q.Get("like"))
	v := &startView{Form: url.Values{"name": {name}}}
	switch {
	case like != "":
		job, err := d.getJob(ctx, like, ns)
		if err != nil {
			return nil, err
		}
		v.Like = job
	case name != "":
		f := filter{Namespace: ns, Workflow: name}
		last, err := d.find(ctx, f, "", 1, lastJobTimeout)
		if err != nil {
			return nil, err
		}
		v.Search = last.unfinished(f)
		if len(last.Jobs) > 0 {
			v.Like = last.Jobs[0]
		}
	}
	if v.Like == nil {
		return v, d.suggest(ctx, ns, v)
	}
	input, err := d.read(ctx, &apiv1.ReadValueRequest{Id: v.Like.GetId(), Namespace: ns, What: &apiv1.ReadValueRequest_Input{Input: true}}, maxValueBytes)
	if err != nil {
		return nil, err
	}
	v.Form.Set("name", v.Like.GetId())
	v.Cut = input.Cut
	if !v.Cut {
		v.Form.Set("input", input.Text)
	}
	return v, nil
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

// runAgain submits a job with the graph of an existing job and a new input.
func (d *dashboard) runAgain(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	input, err := inputField(form)
	if err != nil {
		return "", err
	}
	graph, err := d.encodedGraph(ctx, form.Get("name"), form.Get("namespace"))
	if err != nil {
		return "", err
	}
	return newJob(ctx, api, &apiv1.Job{Namespace: form.Get("namespace"), Graph: graph}, input)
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
