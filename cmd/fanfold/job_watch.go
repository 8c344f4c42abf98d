package main

import (
	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// watchIntervalMS is the minimum interval between updates of a watched job.
const watchIntervalMS = 200

func (a *app) jobWatch() *cobra.Command {
	return a.onJob("watch ID", "Follow a job's progress until it finishes", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		ctx := cmd.Context()
		display := progress.New(a.out)
		show, stop := tracker(client, namespace, id).Follow(ctx, display.Show)
		defer stop()
		var last *apiv1.JobStatus
		for last == nil || !ended(last.GetState()) { // a change of leader may end the stream early
			err := apiclient.Stream(ctx, client,
				func(api apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[apiv1.WatchJobResponse], error) {
					return api.WatchJob(ctx, connect.NewRequest(&apiv1.WatchJobRequest{Id: id, Namespace: namespace, IntervalMs: watchIntervalMS}))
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
