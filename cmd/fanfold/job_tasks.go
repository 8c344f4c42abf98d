package main

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobTasks() *cobra.Command {
	var request apiv1.ListTasksRequest
	cmd := a.onJob("tasks ID", "List a job's active, dead and canceled tasks", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		request.Id, request.Namespace = id, namespace
		request.State = strings.ToUpper(request.State)
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListTasks, &request)
		if err != nil {
			return err
		}
		a.noteNextPage(answer.GetNextPageToken())
		return a.printer().Message(answer, func(rows *output.Rows) {
			rows.Add("STEP", "SHARD", "STATE", "ATTEMPTS", "CRASHES", "WORKER", "DUE", "ERROR")
			for _, task := range answer.GetTasks() {
				rows.Add(task.GetStep(), glance.Shard(task.GetShard()), task.GetState(), begun(task.GetAttempts(), task.GetState()), task.GetCrashes(),
					output.Dash(task.GetWorker()), output.Until(task.GetDueMs(), time.Now()), output.Dash(task.GetError().GetMessage()))
			}
		})
	})
	cmd.Flags().StringVar(&request.Step, "step", "", "only tasks of this step")
	cmd.Flags().StringVar(&request.State, "state", "", "only tasks in this state: PENDING, STARTED, RETRY, SUCCESS, DEAD or CANCELED")
	userinput.CountVar(cmd.Flags(), &request.PageSize, "limit", 100, "omit the flag for the default of 100", "maximum number of tasks to list")
	cmd.Flags().StringVar(&request.PageToken, "after", "", "page token printed by the previous call")
	return cmd
}

// attemptsStarted returns the number of a task's attempts, including a running one. The API counts
// only finished attempts.
func begun(attempts uint32, state string) uint32 {
	if state == "STARTED" {
		attempts++
	}
	return attempts
}
