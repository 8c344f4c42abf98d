package jobcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func jobTasksCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListTasksRequest
	cmd := onJob(a, "tasks ID", "List a job's active, dead and canceled tasks",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			request.Id, request.Namespace = id, namespace
			request.State = strings.ToUpper(request.State)
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListTasks, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("STEP", "SHARD", "STATE", "ATTEMPTS", "CRASHES", "WORKER", "DUE", "ERROR")
				for _, task := range answer.GetTasks() {
					rows.Add(task.GetStep(), statusview.ShardName(task.GetShard()), task.GetState(),
						attemptsStarted(task.GetAttempts(), task.GetState()), task.GetCrashes(),
						output.Dash(task.GetWorker()), output.Until(task.GetDueMs(), time.Now()),
						output.Dash(task.GetError().GetMessage()))
				}
			})
		})
	cmd.Example = cli.Examples("fanfold job tasks 01M84AC5 --state DEAD")
	cmd.Annotations = cli.DashboardControl("page job")
	cmd.Flags().StringVar(&request.Step, "step", "", "only tasks of this step")
	cmd.Flags().StringVar(&request.State, "state", "",
		"only tasks in this state: PENDING, STARTED, RETRY, SUCCESS, DEAD or CANCELED")
	cli.PageFlags(cmd, "tasks", 100, &request.PageSize, &request.PageToken)
	return cmd
}

// attemptsStarted returns the number of a task's attempts, including a running one. The API counts
// only finished attempts.
func attemptsStarted(attempts uint32, state string) uint32 {
	if state == "STARTED" {
		attempts++
	}
	return attempts
}

func jobAttemptsCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListAttemptsRequest
	var shard userinput.ShardFlag
	var stacks bool
	cmd := onJob(a, "attempts ID", "List a job's task attempts, with worker, timing and outcome",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			request.Id, request.Namespace = id, namespace
			request.Shard = shard.Shard
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListAttempts, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			err = a.Printer().Message(answer, func(rows *output.Rows) {
				add := func(run any, cells ...any) {
					if request.EarlierRuns {
						cells = append([]any{run}, cells...)
					}
					rows.Add(cells...)
				}
				add("RUN", "STEP", "SHARD", "ROUND", "ATTEMPT", "STATE", "WORKER", "STARTED", "DURATION", "ERROR")
				for _, t := range answer.GetAttempts() {
					took, text := "-", "-"
					if t.GetEndedMs() > 0 {
						took = output.Millis(t.GetEndedMs() - t.GetBeganMs())
					}
					if t.GetWarning() != "" {
						text = t.GetWarning()
					}
					if t.GetErrorType() != "" {
						text = rows.Error(t.GetErrorType(), t.GetErrorMessage())
					}
					add(t.GetRun()+1, t.GetStep(), statusview.ShardName(t.GetShard()), t.GetRound(), t.GetNumber(), t.GetState(),
						output.Dash(t.GetWorker()),
						time.UnixMilli(t.GetBeganMs()).UTC().Format(time.RFC3339), took, text)
				}
			})
			for _, t := range answer.GetAttempts() {
				if stacks && t.GetErrorStack() != "" && a.Printer().Format.IsTable() {
					fmt.Fprintf(a.Out, "\n%s attempt %d:\n    %s\n", statusview.TaskName(t.GetStep(), t.GetShard()), t.GetNumber(),
						output.Indented(strings.TrimSpace(t.GetErrorStack())))
				}
			}
			return err
		})
	cmd.Example = cli.Examples("fanfold job attempts 01M84AC5 --step charge --stacks")
	cmd.Annotations = cli.DashboardControl("page task")
	cmd.Flags().StringVar(&request.Step, "step", "", "only attempts of this step")
	shard.Register(cmd, "only attempts of this task of --step")
	cmd.Flags().BoolVar(&request.EarlierRuns, "earlier-runs", false, "also list the attempts of the last 50 runs that have continued as new")
	cmd.Flags().BoolVar(&stacks, "stacks", false, "also print the stack traces of panics")
	cli.PageFlags(cmd, "attempts", 100, &request.PageSize, &request.PageToken)
	return cmd
}

func jobSavedCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListSavedRequest
	var shard userinput.ShardFlag
	cmd := onJob(a, "saved ID", "Print the checkpoints that an unfinished task has saved",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if shard.Shard != nil {
				request.Shard = *shard.Shard
			}
			request.Id, request.Namespace = id, namespace
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListSaved, &request)
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("SUB-STEP", "VALUE")
				for _, s := range answer.GetSaved() {
					rows.Add(output.Dash(s.GetName()), valueCell(s.GetData()))
				}
			})
		})
	cmd.Example = cli.Examples("fanfold job saved 01M84AC5 --step import")
	cmd.Annotations = cli.DashboardControl("page task")
	cmd.Flags().StringVar(&request.Step, "step", "", "step name (optional if the job has one step)")
	shard.Register(cmd, "task of --step")
	return cmd
}

// maxCellBytes limits a value in a table. JSON output has the whole value.
const maxCellBytes = 200

func valueCell(doc []byte) string {
	if note := encodedNote(doc); note != "" {
		return note
	}
	if len(doc) > maxCellBytes {
		return strings.ToValidUTF8(string(doc[:maxCellBytes]), "") + "..."
	}
	return string(doc)
}

func jobViewCmd(a *cli.App) *cobra.Command {
	var name string
	cmd := onJob(a, "view ID", "Print the views (queryable state) that a job has published",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListShown,
				&apiv1.ListShownRequest{Id: id, Namespace: namespace, Name: name})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("VIEW", "AGE", "VALUE")
				for _, s := range answer.GetShown() {
					rows.Add(s.GetName(), output.Age(s.GetAtMs(), time.Now()), valueCell(s.GetValue()))
				}
			})
		})
	cmd.Example = cli.Examples("fanfold job view 01M84AC5 --name status")
	cmd.Annotations = cli.DashboardControl("page job")
	cmd.Flags().StringVar(&name, "name", "", "print only the view with this name")
	return cmd
}
