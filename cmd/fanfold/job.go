package main

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
)

func (a *app) job() *cobra.Command {
	return group("job", "Inspect and manage jobs", a.jobList(), a.jobShow(), a.jobWatch(), a.jobResult(), a.jobRows(), a.jobTasks(), a.jobAttempts(), a.jobLogs(), a.jobSaved(), a.jobView(),
		a.jobStart(), a.jobRetryNow(), a.jobPause(), a.jobHold(), a.jobResume(), a.jobSet(), a.jobChange(), a.jobBind(), a.jobCancel(), a.jobRetry(), a.jobFork(), a.jobPurge())
}

// jobFlags are what most job commands take.
type jobFlags struct{ namespace string }

// onJob makes a command that takes one job id, or the beginning of one.
func (a *app) onJob(use, short string, do func(cmd *cobra.Command, client *apiclient.Client, f jobFlags, id string) error) *cobra.Command {
	return a.onID(use, short, a.completeJob(), func(cmd *cobra.Command, client *apiclient.Client, f jobFlags, id string) error {
		id, err := jobID(cmd.Context(), client, f.namespace, id)
		if err != nil {
			return err
		}
		return do(cmd, client, f, id)
	})
}

// onID makes a command that takes one id of any kind.
func (a *app) onID(use, short string, complete completion, do func(cmd *cobra.Command, client *apiclient.Client, f jobFlags, id string) error) *cobra.Command {
	var f jobFlags
	cmd := &cobra.Command{
		Use: use, Short: short, Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			return do(cmd, client, f, args[0])
		},
		ValidArgsFunction: complete,
	}
	cmd.Flags().StringVar(&f.namespace, "namespace", "", `namespace (default "default")`)
	return cmd
}
