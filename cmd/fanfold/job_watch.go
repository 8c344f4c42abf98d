package main

import (
	"github.com/spf13/cobra"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// watchIntervalMS is how often a watched job is drawn at most.
const watchIntervalMS = 200

func (a *app) jobWatch() *cobra.Command {
	return a.onJob("watch ID", "Follow a job's progress until it finishes", func(cmd *cobra.Command, client *apiclient.Client, f jobFlags, id string) error {
		ctx := cmd.Context()
		display := progress.New(a.out)
		show, stop := tracker(client, f.namespace, id).Follow(ctx, display.Show)
		defer stop()
		var last *apiv1.JobStatus
		for last == nil || !ended(last.GetState()) { // a stream may end early when its leader does
			err := apiclient.Stream(ctx, client,
				func(api apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[apiv1.WatchJobResponse], error) {
					return api.WatchJob(ctx, connect.NewRequest(&apiv1.WatchJobRequest{Id: id, Namespace: f.namespace, IntervalMs: watchIntervalMS}))
				},
				func(message *apiv1.WatchJobResponse) error {
					if message.GetJob() == nil {
						return nil
					}
					last = message.GetJob()
					show(last)
					return nil
				})
			if err != nil {
				return err
			}
		}
		stop()
		display.Note("job " + id + " is " + last.GetState())
		return jobError(last)
	})
}
