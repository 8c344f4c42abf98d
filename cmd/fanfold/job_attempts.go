package main

import (
	"fmt"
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

func (a *app) jobAttempts() *cobra.Command {
	var request apiv1.ListAttemptsRequest
	var shard shardFlag
	var stacks bool
	cmd := a.onJob("attempts ID", "List a job's task attempts, with worker, timing and outcome", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		request.Id, request.Namespace = id, namespace
		request.Shard = shard.shard
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListAttempts, &request)
		if err != nil {
			return err
		}
		a.noteNextPage(answer.GetNextPageToken())
		err = a.printer().Message(answer, func(rows *output.Rows) {
			rows.Add("STEP", "SHARD", "ROUND", "ATTEMPT", "STATE", "WORKER", "STARTED", "DURATION", "ERROR")
			for _, t := range answer.GetAttempts() {
				took, text := "-", "-"
				if t.GetEndedMs() > 0 {
					took = output.Millis(t.GetEndedMs() - t.GetBeganMs())
				}
				if t.GetErrorType() != "" {
					text = t.GetErrorType() + ": " + t.GetErrorMessage()
				}
				rows.Add(t.GetStep(), glance.Shard(t.GetShard()), t.GetRound(), t.GetNumber(), t.GetState(), output.Dash(t.GetWorker()),
					time.UnixMilli(t.GetBeganMs()).UTC().Format(time.RFC3339), took, text)
			}
		})
		for _, t := range answer.GetAttempts() {
			if stacks && t.GetErrorStack() != "" && a.printer().Format.IsTable() {
				fmt.Fprintf(a.out, "\n%s attempt %d:\n%s\n", glance.Task(t.GetStep(), t.GetShard()), t.GetNumber(), output.Plain(strings.TrimSpace(t.GetErrorStack())))
			}
		}
		return err
	})
	cmd.Flags().StringVar(&request.Step, "step", "", "only attempts of this step")
	shard.register(cmd, "only attempts of this task of --step")
	cmd.Flags().BoolVar(&stacks, "stacks", false, "also print the stack traces of panics")
	userinput.CountVar(cmd.Flags(), &request.PageSize, "limit", 100, "omit the flag for the default of 100", "maximum number of attempts to list")
	cmd.Flags().StringVar(&request.PageToken, "after", "", "page token printed by the previous call")
	return cmd
}
