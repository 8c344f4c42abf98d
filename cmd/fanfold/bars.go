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

// barStep is how often what takes long is drawn anew; what is over sooner shows no bar.
const barStep = 500 * time.Millisecond

// uploadMin is how large a value is whose upload shows a bar.
const uploadMin = 2 << 20

// bars shows how far long work is, on standard error and only when that is a terminal: nothing of it gets into a file.
func (a *app) bars() func(...progress.Bar) {
	if !output.Terminal(a.terminal) {
		return nil
	}
	return progress.New(a.terminal).Show
}

// upload sends a value, with a bar when it is large.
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

// followRedrive waits for the end of a redrive. jobs is how many there were when it began; 0: not known.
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
		if now.GetState() != "RUNNING" { // or it has ended so long ago that it is not listed any more
			show()
			fmt.Fprintf(a.err, "%d jobs, %d rejected\n", now.GetDone(), now.GetRefused())
			return nil
		}
		show(progress.Bar{Label: "jobs", State: now.GetState(), Done: now.GetDone(), Total: max(jobs, now.GetDone())})
		select {
		case <-time.After(barStep):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// deadJobs counts what a filter selects; 0: too many to count.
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
