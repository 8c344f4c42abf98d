package main

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// BarInterval is how often progress bars are redrawn. Shorter operations show no bar.
const barStep = 500 * time.Millisecond

// minUploadBar is the size from which an upload shows a progress bar.
const uploadMin = 2 << 20

// Bars returns a function that draws progress bars on standard error, or nil if that is not a
// terminal.
func (a *app) bars() func(...progress.Bar) {
	if !output.Terminal(a.terminal) {
		return nil
	}
	return progress.New(a.terminal).Show
}

// upload sends a value, and shows a progress bar if it is large.
func (a *app) upload(ctx context.Context, client *apiclient.Client, namespace string, document []byte) (*apiv1.Value, error) {
	show := a.bars()
	if show == nil || len(document) < uploadMin {
		return client.Upload(ctx, namespace, document, func(int) {})
	}
	defer show()
	return client.Upload(ctx, namespace, document, func(sent int) {
		show(progress.Bar{Label: "upload", State: "MiB", Done: uint64(sent) >> 20, Total: uint64(len(document)) >> 20})
	})
}

// followRedrive waits for a redrive to finish. jobs is the number of jobs that matched at its
// start, or 0 if that is unknown.
func (a *app) followRedrive(ctx context.Context, client *apiclient.Client, namespace, id string, jobs uint64) error {
	show := a.bars()
	if show == nil {
		show = func(...progress.Bar) {}
	}
	defer show()
	for {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListRedrives, &apiv1.ListRedrivesRequest{Namespace: namespace})
		if err != nil {
			return err
		}
		var now *apiv1.Redrive
		for _, r := range answer.GetRedrives() {
			if r.GetId() == id {
				now = r
			}
		}
		if now.GetState() != "RUNNING" { // also if it finished so long ago that it is not listed
			show()
			fmt.Fprintf(a.err, "%d jobs, %d rejected\n", now.GetDone(), now.GetRefused())
			return nil
		}
		show(progress.Bar{Label: "jobs", State: now.GetState(), Done: now.GetDone(), Total: max(jobs, now.GetDone())})
		if apiclient.Sleep(ctx, barStep) != nil {
			return context.Cause(ctx)
		}
	}
}

// countDeadJobs returns the number of dead jobs that match filter, or 0 if they cannot be counted.
func deadJobs(ctx context.Context, client *apiclient.Client, namespace string, filter *apiv1.DeadFilter) (jobs uint64) {
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListDeadGroups, &apiv1.ListDeadGroupsRequest{Namespace: namespace, Filter: filter})
	if err != nil || answer.GetPartial() {
		return 0
	}
	for _, g := range answer.GetGroups() {
		jobs += g.GetJobs()
	}
	return jobs
}
