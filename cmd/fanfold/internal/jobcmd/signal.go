package jobcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func signalCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("signal", "Send signals and requests to running workflows", signalSendCmd(a), signalCallCmd(a), signalLinkCmd(a))
	cmd.Example = cli.Examples("fanfold signal send approved --job 01M84AC5 -i true")
	return cmd
}

func signalSendCmd(a *cli.App) *cobra.Command {
	var f signalFlags
	cmd := &cobra.Command{
		Use:   "send NAME (--job ID | --job-key KEY | --workflow NAME --unique KEY | --about SUBJECT) [-i JSON|@FILE|-]",
		Short: "Send a signal to a job",
		Long: `Sends a value to the first step that is waiting for the named signal. Address a specific job, or
use --about to reach whichever job is waiting on that subject, such as an order or a customer. A
signal that arrives early is buffered.`,
		Example: cli.Examples(
			"fanfold signal send approved --job 01M84AC5 -i true",
			`fanfold signal send order.paid --about 1042 -i '{"amount":30}'`,
		),
		Annotations:       cli.DashboardControl("job.signal"),
		Args:              cli.Args(cobra.ExactArgs(1)),
		ValidArgsFunction: a.CompleteSignal(),
		RunE: func(cmd *cobra.Command, args []string) error {
			_, answer, err := f.send(cmd.Context(), a, args[0])
			what := fmt.Sprintf("job %s received signal %s", answer.GetId(), args[0])
			switch {
			case answer.GetExisting():
				what = "a signal with this key was already sent: nothing changed"
			case answer.GetId() == "":
				what = "no job is waiting yet: the signal is buffered for a week"
			}
			return a.Done(err, "%s", what)
		},
	}
	f.add(cmd)
	return cmd
}

// signalFlags are the address and the value of a signal or request.
type signalFlags struct {
	q     apiv1.SendSignalRequest
	input string
}

func (s *signalFlags) add(cmd *cobra.Command) {
	f, q := cmd.Flags(), &s.q
	userinput.NonEmptyVar(f, &q.Id, "job", "", "ID of the job")
	userinput.NonEmptyVar(f, &q.JobKey, "job-key", "", "idempotency key that the job was submitted with")
	userinput.NonEmptyVar(f, &q.Unique, "unique", "", "unique key of a job of --workflow")
	userinput.NonEmptyVar(f, &q.Workflow, "workflow", "", "workflow that --unique belongs to")
	userinput.NonEmptyVar(f, &q.Subject, "about", "", "subject of the signal, such as an order number")
	userinput.NonEmptyVar(f, &q.Key, "key", "", "idempotency key: a repeated signal with this key is ignored")
	userinput.NonEmptyVar(f, &q.By, "by", "", "sender name to record with the signal")
	userinput.NonEmptyVar(f, &q.Namespace, "namespace", "default", "namespace")
	f.StringVarP(&s.input, "input", "i", "null", "signal value: JSON, @FILE, or - for stdin")
}

// send sends the signal with the given name.
func (s *signalFlags) send(ctx context.Context, a *cli.App, name string) (client *apiclient.Client, answer *apiv1.SendSignalResponse, err error) {
	q := &s.q
	if q.Id == "" && q.JobKey == "" && q.Unique == "" && q.Subject == "" {
		return nil, nil, exit.Usagef("no recipient: give --job, --job-key, --unique or --about")
	}
	q.Name = name
	if q.Value, err = a.ReadInput(s.input); err != nil {
		return nil, nil, err
	}
	if client, err = a.Client(); err != nil {
		return nil, nil, err
	}
	if q.Id != "" {
		if q.Id, err = resolveJobID(ctx, client, q.Namespace, q.Id); err != nil {
			return nil, nil, err
		}
	}
	answer, err = apiclient.Call(ctx, client, apiv1connect.FanfoldClient.SendSignal, q)
	return client, answer, err
}

func signalLinkCmd(a *cli.App) *cobra.Command {
	var q apiv1.CreateLinkRequest
	var answers []string
	var within time.Duration
	var at string
	cmd := &cobra.Command{
		Use:   "link NAME --job ID --for PERSON --answer LABEL=JSON [--answer LABEL=JSON]",
		Short: "Create a single-use approval link that sends a signal",
		Long: `Prints the URL of a page with one button per answer. Anyone who has the URL can use it once,
without a token, to send the signal to the job. Opening the page changes nothing, so the link is
safe to send by email.`,
		Example: cli.Examples(
			`fanfold signal link expense.decided --job 01M84AC5 --for ann --asks 'Train ticket, 30 EUR?' \`,
			`  --answer 'Approve={"yes":true}' --answer 'Reject={"yes":false}'`,
		),
		Annotations:       cli.DashboardControl("link.create"),
		Args:              cli.Args(cobra.ExactArgs(1)),
		ValidArgsFunction: a.CompleteSignal(),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Required(cmd, "job", "for"); err != nil {
				return err
			}
			for _, text := range answers {
				label, value, _ := strings.Cut(text, "=")
				doc, err := userinput.Input([]byte(cmp.Or(value, "null")))
				if err != nil {
					return exit.With(exit.Usage, `quote it for the shell, as in --answer 'Approve={"yes":true}'`,
						fmt.Errorf("answer %s is not valid JSON: %w", label, err))
				}
				q.Answers = append(q.Answers, &apiv1.Answer{Label: label, Value: doc})
			}
			if len(answers) == 0 {
				return exit.Usagef(`at least one --answer is required, such as --answer 'Approve={"yes":true}'`)
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			if q.Id, err = resolveJobID(cmd.Context(), client, q.Namespace, q.Id); err != nil {
				return err
			}
			if at == "" {
				at = client.First()
			}
			path, sum := wire.NewAnswer(q.Id)
			address, err := wire.AnswerURL(at, path)
			if err != nil {
				return exit.With(exit.Usage, "", fmt.Errorf("--at: %w", err))
			}
			q.Name = args[0]
			q.Sha256 = sum
			q.WithinMs = within.Milliseconds()
			if _, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.CreateLink, &q); err != nil {
				return err
			}
			_, err = fmt.Fprintln(a.Out, address)
			return err
		},
	}
	f := cmd.Flags()
	userinput.NonEmptyVar(f, &q.Id, "job", "", "ID of the job (required)")
	userinput.NonEmptyVar(f, &q.Person, "for", "", "recipient, recorded as the signal's sender (required)")
	f.StringArrayVar(&answers, "answer", nil,
		"button label and the value that it sends, as LABEL=JSON (required; repeatable up to 20 times)")
	f.StringVar(&q.Asks, "asks", "", "question to display (default: the signal's name)")
	userinput.DurationVar(f, &within, "expires", 7*24*time.Hour, "link validity period")
	f.StringVar(&at, "at", "", "public base URL of the cluster, such as https://jobs.example.org (default: from --address)")
	userinput.NonEmptyVar(f, &q.Namespace, "namespace", "default", "namespace")
	return cmd
}
