package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobSaved() *cobra.Command {
	var request apiv1.ListSavedRequest
	var shard shardFlag
	cmd := a.onJob("saved ID", "Print the checkpoints that an unfinished task has saved", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if shard.shard != nil {
			request.Shard = *shard.shard
		}
		request.Id, request.Namespace = id, namespace
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListSaved, &request)
		if err != nil {
			return err
		}
		return a.printer().Message(answer, func(rows *output.Rows) {
			rows.Add("SUB-STEP", "VALUE")
			for _, s := range answer.GetSaved() {
				rows.Add(output.Dash(s.GetName()), shown(s.GetData()))
			}
		})
	})
	cmd.Flags().StringVar(&request.Step, "step", "", "step name (optional if the job has one step)")
	shard.register(cmd, "task of --step")
	return cmd
}

// maxCellBytes limits a value in a table. JSON output has the whole value.
const shownMax = 200

func shown(doc []byte) string {
	if note := encodedNote(doc); note != "" {
		return note
	}
	if len(doc) > shownMax {
		return strings.ToValidUTF8(string(doc[:shownMax]), "") + "..."
	}
	return string(doc)
}
