package dashboard

import (
	"context"
	"errors"
	"math"
	"net/url"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// changeInput replaces the input of a job, or of one of its waiting tasks.
func changeInput(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	input, err := inputField(form)
	if err == nil {
		_, err = call(ctx, api.ChangeInput, &apiv1.ChangeInputRequest{
			Id: form.Get("name"), Namespace: form.Get("namespace"), Step: form.Get("step"),
			Input: &apiv1.Value{Inline: input},
		})
	}
	return "", err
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

// bindJob pins a job's tasks to workers of one version.
func bindJob(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	_, err := call(ctx, api.BindJob, &apiv1.BindJobRequest{Id: form.Get("name"), Namespace: form.Get("namespace"), Version: strings.TrimSpace(form.Get("to"))})
	return "", err
}

// rollJobs moves the jobs that are pinned to one version to another.
func rollJobs(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	q := &apiv1.RollJobsRequest{Namespace: form.Get("namespace"), Workflow: form.Get("name"), From: form.Get("from"), To: strings.TrimSpace(form.Get("to"))}
	for {
		res, err := call(ctx, api.RollJobs, q)
		if err != nil || res.GetNextPageToken() == "" {
			return "", err
		}
		q.PageToken = res.GetNextPageToken()
	}
}

// setMap changes the settings of a map step. Empty fields are left unchanged.
func setMap(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	q := &apiv1.SetMapRequest{Id: form.Get("name"), Namespace: form.Get("namespace"), Step: form.Get("step")}
	parallel, err := numberField(form, "parallel")
	if err != nil {
		return "", err
	}
	tolerate, err := numberField(form, "tolerate")
	if err != nil {
		return "", err
	}
	if strings.TrimSpace(form.Get("parallel")) != "" {
		q.MaxParallel = new(uint32(min(parallel, math.MaxUint32)))
	}
	if strings.TrimSpace(form.Get("tolerate")) != "" {
		q.Tolerate = &tolerate
	}
	_, err = call(ctx, api.SetMap, q)
	return "", err
}

// moveJob changes the start time of a scheduled job.
func moveJob(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	at, err := timeValue(form, "at")
	if err == nil && at == 0 {
		err = errors.New("a start time is required")
	}
	if err != nil {
		return "", err
	}
	_, err = call(ctx, api.StartJob, &apiv1.StartJobRequest{Id: form.Get("name"), Namespace: form.Get("namespace"), NotBeforeMs: at})
	return "", err
}

// runTask submits a job of one task.
func runTask(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	graph, err := oneTask(form.Get("name"), form.Get("queue"))
	if err != nil {
		return "", err
	}
	input, err := inputField(form)
	if err != nil {
		return "", err
	}
	return newJob(ctx, api, &apiv1.Job{Namespace: form.Get("namespace"), Graph: graph}, input)
}
