package jobcmd

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// repair completes a request with the value of --input, if that is given, and sends or previews it.
func repair(
	cmd *cobra.Command, a *cli.App, client *apiclient.Client, q *apiv1.RetryJobWithInputRequest,
	input string, dryRun bool,
) error {
	ctx := cmd.Context()
	if err := checkRepairFlags(cmd, q.Step, input); err != nil {
		return err
	}
	if input != "" {
		doc, err := a.ReadInput(input)
		if err != nil {
			return err
		}
		q.Input = &apiv1.Value{Inline: doc}
		if err := cli.CheckCorrection(cmd, client, q.Namespace, q.Id, q.Step, doc); err != nil {
			return err
		}
	}
	if dryRun {
		return previewRerun(ctx, a, client, &apiv1.PreviewRerunRequest{
			Id: q.Id, Namespace: q.Namespace, RetryInput: q.Input, RetryStep: q.Step, RetryNoEffect: q.NoEffect,
			Answers: q.Answers,
		})
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.RetryJobWithInput, q)
	return reportRetry(a, q.Id, answer, err)
}

func checkRepairFlags(cmd *cobra.Command, step, input string) error {
	flags := cmd.Flags()
	switch {
	case flags.Lookup("from").Value.String() != "":
		return exit.Usagef("--from and --input or --step are mutually exclusive: " +
			"those find the failed entry by themselves")
	case step != "" && input == "":
		return exit.Usagef("--step needs --input: the corrected input of that step")
	}
	return nil
}
