package main

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobResult() *cobra.Command {
	var wait, partial bool
	var step string
	var timeout time.Duration
	cmd := a.onJob("result ID", "Print the result of a job", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		ctx := cmd.Context()
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		if step != "" {
			return a.printStepResult(ctx, client, &apiv1.ReadValueRequest{Id: id, Namespace: namespace, What: &apiv1.ReadValueRequest_Step{Step: step}, Partial: partial})
		}
		if partial {
			return exit.Usagef("--partial requires --step with the name of a map step")
		}
		if wait {
			return a.awaitJob(ctx, client, namespace, id)
		}
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
			&apiv1.GetJobRequest{Id: id, Namespace: namespace, WithResult: true})
		if err != nil {
			return err
		}
		if !ended(answer.GetJob().GetState()) {
			return exit.With(exit.Conflict, "add --wait",
				errNotEnded(answer.GetJob()))
		}
		return a.printResult(ctx, client, answer)
	})
	cmd.Flags().StringVar(&step, "step", "", "print the result of this finished step instead")
	cmd.Flags().BoolVar(&partial, "partial", false, "print the results so far of an unfinished map (requires --step)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the job to finish")
	userinput.DurationVar(cmd.Flags(), &timeout, "timeout", 0, "stop waiting after this duration (default: no timeout)")
	return cmd
}

// printStepResult prints the result of one step. For a map, that is the list of its results.
func (a *app) printStepResult(ctx context.Context, client *apiclient.Client, what *apiv1.ReadValueRequest) error {
	var document bytes.Buffer
	if err := client.ReadValue(ctx, &document, what); err != nil {
		return err
	}
	if note := encodedNote(document.Bytes()); note != "" {
		fmt.Fprintln(a.err, "note: the value is", note)
	}
	_, err := fmt.Fprintf(a.out, "%s\n", output.Document(a.out, document.Bytes()))
	return err
}
