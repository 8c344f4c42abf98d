package jobcmd

import (
	"context"
	"strings"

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
		if q.Step == "" { // the cluster rejects plain text for a step
			warnOfPlainText(ctx, a, client, q.Namespace, q.Id, doc)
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

// checkRepairFlags rejects an empty value too. That is probably an unset variable, which must neither
// erase the input nor give it to the whole job.
func checkRepairFlags(cmd *cobra.Command, step, input string) error {
	flags := cmd.Flags()
	switch {
	case flags.Lookup("from").Value.String() != "":
		return exit.Usagef("--from and --input or --step are mutually exclusive: " +
			"those find the failed entry by themselves")
	case flags.Changed("input") && strings.TrimSpace(input) == "":
		return exit.Usagef("--input is empty: give a JSON document, or leave the flag out")
	case flags.Changed("step") && step == "":
		return exit.Usagef("--step is empty: name a step, or leave the flag out")
	case step != "" && input == "":
		return exit.Usagef("--step needs --input: the corrected input of that step")
	}
	return nil
}

// warnOfPlainText is called before doc becomes an input of a job, or of its fork. The command line has
// no codec, so it would store in the clear what the application encrypts.
func warnOfPlainText(ctx context.Context, a *cli.App, client *apiclient.Client, namespace, id string, doc []byte) {
	ctx, cancel := context.WithTimeout(ctx, cli.WarningTimeout)
	defer cancel()
	var stored inputBuffer
	// The beginning of a large input suffices, and the command itself reports other errors.
	_ = client.ReadValue(ctx, &stored, &apiv1.ReadValueRequest{
		Id: id, Namespace: namespace, What: &apiv1.ReadValueRequest_Input{Input: true},
	})
	if encodedNote(stored.doc) != "" && encodedNote(doc) == "" {
		a.Note("warning: the application encodes the input of job %s, but this one is stored as plain text: "+
			"a client with the codec would encode it", id)
	}
}
