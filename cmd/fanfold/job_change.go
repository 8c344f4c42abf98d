package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobCancel() *cobra.Command {
	var reason string
	cmd := a.onJob("cancel ID", "Cancel a job", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.CancelJob,
			&apiv1.CancelJobRequest{Id: id, Namespace: namespace, Reason: reason})
		return a.done(err, "job %s is %s", id, answer.GetState())
	})
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the job")
	return cmd
}

func (a *app) jobPurge() *cobra.Command {
	return a.onJob("purge ID", "Delete a finished job and its results", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PurgeJob,
			&apiv1.PurgeJobRequest{Id: id, Namespace: namespace})
		return a.done(err, "job %s deleted", id)
	})
}

// errNotFinished returns the error for a job that has no result yet.
func errNotEnded(job *apiv1.JobStatus) error {
	return fmt.Errorf("job %s is %s and has no result yet", job.GetId(), glance.State(job))
}
