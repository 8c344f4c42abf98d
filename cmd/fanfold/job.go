package main

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
)

func (a *app) job() *cobra.Command {
	return group("job", "Inspect and manage jobs", a.jobList(), a.jobShow(), a.jobWatch(), a.jobResult(), a.jobRows(), a.jobTasks(), a.jobAttempts(), a.jobLogs(), a.jobSaved(), a.jobView(),
		a.jobStart(), a.jobRetryNow(), a.jobPause(), a.jobHold(), a.jobResume(), a.jobSet(), a.jobChange(), a.jobBind(), a.jobCancel(), a.jobRetry(), a.jobFork(), a.jobPurge())
}

// onJob returns a command whose argument is a job ID or a unique prefix of one.
func (a *app) onJob(use, short string, do nameAction) *cobra.Command {
	return a.onID(use, short, a.completeJob(), func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		id, err := jobID(cmd.Context(), client, namespace, id)
		if err != nil {
			return err
		}
		return do(cmd, client, namespace, id)
	})
}

// nameAction runs a command on one object, given its namespace and its ID or name.
type nameAction = func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error

// OnName returns a command with --namespace whose one argument is the ID or name of an object.
func (a *app) onID(use, short string, complete completion, do nameAction) *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use: use, Short: short, Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			return do(cmd, client, namespace, args[0])
		},
		ValidArgsFunction: complete,
	}
	namespaceFlag(cmd, &namespace)
	return cmd
}
