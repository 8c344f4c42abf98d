package cli

import (
	"bytes"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// ForceInputFlag adds --force, which skips CheckInput and CheckCorrection.
func ForceInputFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("force", false, "accept an input that has unknown members, drops members, or bypasses a codec")
}

// CheckInput rejects an input that would leave a field zero by mistake.
func CheckInput(ctx context.Context, cmd *cobra.Command, client *apiclient.Client, in statusview.TypedInput) error {
	if isForced(cmd) {
		return nil
	}
	return withForceHint(inputChecker(ctx, client).Check(in))
}

// CheckCorrection is CheckInput for a new input of a job or its fork, or of the named step.
func CheckCorrection(cmd *cobra.Command, client *apiclient.Client, namespace, id, step string, input []byte) error {
	if isForced(cmd) {
		return nil
	}
	return withForceHint(inputChecker(cmd.Context(), client).CheckCorrection(namespace, id, step, input))
}

func isForced(cmd *cobra.Command) bool {
	forced, _ := cmd.Flags().GetBool("force")
	return forced
}

func withForceHint(err error) error {
	if _, ok := errors.AsType[statusview.InputError](err); ok {
		return exit.With(exit.Usage, "nothing was changed; if the input is right, add --force", err)
	}
	return err
}

func inputChecker(ctx context.Context, client *apiclient.Client) statusview.InputChecker {
	return statusview.InputChecker{
		GetJob:      bind(ctx, client, apiv1connect.FanfoldClient.GetJob),
		GetWorkflow: bind(ctx, client, apiv1connect.FanfoldClient.GetWorkflow),
		IsTransient: apiclient.Passing,
		Read: func(q *apiv1.ReadValueRequest) ([]byte, error) {
			var doc bytes.Buffer
			err := client.ReadValue(ctx, &doc, q)
			return doc.Bytes(), err
		},
	}
}
