package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) queuePause() *cobra.Command {
	return a.onQueue("pause", "Pause a queue: running tasks finish, and no new tasks start", func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PauseQueue, &apiv1.PauseQueueRequest{Name: name})
		return a.done(err, "queue %s is paused", name.GetQueue())
	})
}

func (a *app) queueResume() *cobra.Command {
	return a.onQueue("resume", "Resume a paused queue", func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ResumeQueue, &apiv1.ResumeQueueRequest{Name: name})
		return a.done(err, "queue %s resumed", name.GetQueue())
	})
}

func (a *app) queueDrain() *cobra.Command {
	return a.onQueue("drain", "Drain a queue: reject new jobs and finish the existing ones", func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.DrainQueue, &apiv1.DrainQueueRequest{Name: name})
		return a.done(err, "queue %s is draining: new jobs are rejected", name.GetQueue())
	})
}

func (a *app) queueUndrain() *cobra.Command {
	return a.onQueue("undrain", "Let a drained queue accept new jobs again", func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.UndrainQueue, &apiv1.UndrainQueueRequest{Name: name})
		return a.done(err, "queue %s accepts new jobs", name.GetQueue())
	})
}

// purgePollInterval is how often `queue purge` checks for completion.
const purgePoll = 50 * time.Millisecond

func (a *app) queuePurge() *cobra.Command {
	return a.onQueue("purge", "Clear a queue: cancel its jobs that have not started", func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
		ctx := cmd.Context()
		if _, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.PurgeQueue, &apiv1.PurgeQueueRequest{Name: name}); err != nil {
			return err
		}
		for {
			answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetQueue, &apiv1.GetQueueRequest{Name: name})
			if err != nil {
				return err
			}
			if jobs := answer.GetQueue().GetJobs(); !jobs.GetPurging() {
				return a.done(nil, "queue %s purged: %d jobs canceled", name.GetQueue(), jobs.GetPurged())
			}
			if err := apiclient.Sleep(ctx, purgePoll); err != nil {
				return err // the purge continues in the cluster
			}
		}
	})
}
