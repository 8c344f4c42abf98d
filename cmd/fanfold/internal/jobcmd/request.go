package jobcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func signalCallCmd(a *cli.App) *cobra.Command {
	var f signalFlags
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "call NAME (--job ID | --job-key KEY | --workflow NAME --unique KEY | --about SUBJECT) [-i JSON|@FILE|-]",
		Short: "Send a request to a job and print its reply",
		Long: `Sends a signal as a request, waits until a task of the job answers it, and prints the reply. The
exit code reports a rejection. With --key, repeating the command prints the same reply for 24 hours.
To create the job if there is none, use ` + "`fanfold submit --request`.",
		Example:           cli.Examples("fanfold signal call add --workflow counter --unique visits -i 5"),
		Annotations:       cli.NoDashboardControl("it waits for a reply that is meant for a program; the dashboard sends plain signals"),
		Args:              cli.Args(cobra.ExactArgs(1)),
		ValidArgsFunction: a.CompleteSignal(),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			f.q.Request = true
			if f.q.Key == "" {
				f.q.Key = "~" + rand.Text() // deduplicates the client's retries
			}
			client, sent, err := f.send(ctx, a, args[0])
			if err != nil {
				return err
			}
			return printReply(ctx, a, client, f.q.Namespace, sent.GetRequest())
		},
	}
	f.add(cmd)
	userinput.DurationVar(cmd.Flags(), &timeout, "timeout", 0,
		"stop waiting after this duration; the job keeps the request (default: no timeout)")
	return cmd
}

// printReply waits for the outcome of a request, and prints its reply.
func printReply(ctx context.Context, a *cli.App, client *apiclient.Client, namespace, id string) error {
	for {
		res, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.AwaitReply,
			&apiv1.AwaitReplyRequest{Request: id, Namespace: namespace, WaitMs: waitStepMS})
		switch {
		case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
			return exit.With(exit.WaitOver, "", errors.New("timed out waiting for the reply; the job keeps the request"))
		case err != nil:
			return waitFailed(err, "the job keeps the request, so send it again only if it has a key, and with that key")
		}
		switch res.GetState() {
		case "PENDING":
		case "REPLIED":
			if note := encodedNote(res.GetValue()); note != "" {
				fmt.Fprintln(a.Err, "note: the reply is", note)
			}
			_, err := fmt.Fprintf(a.Out, "%s\n", output.Document(a.Out, res.GetValue()))
			return err
		case "REJECTED":
			return exit.With(exit.Rejected, "", fmt.Errorf("job %s rejected the request: %s", res.GetId(), res.GetRejection().GetMessage()))
		case "DROPPED":
			return exit.With(exit.Conflict, "the request had no effect", errors.New(res.GetReason()))
		default:
			return exit.With(exit.JobFailed, "the request may have had an effect", errors.New(res.GetReason()))
		}
	}
}
