package jobcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const dryRunUsage = "list which steps would be kept and which would run, and change nothing"

func jobRetryCmd(a *cli.App) *cobra.Command {
	var dryRun, resend bool
	var from, input, step string
	answers := new(apiv1.Answers)
	cmd := onJob(a, "retry ID [-i JSON|@FILE|-] [--from ENTRY]", "Retry a failed or canceled job, or rewind a held one",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			if resend && from == "" {
				return exit.Usagef("--resend needs --from")
			}
			rulesOut := len(answers.NoEffect) > 0 && from == ""
			if flags := cmd.Flags(); flags.Changed("input") || flags.Changed("step") || rulesOut {
				request := &apiv1.RetryJobWithInputRequest{
					Id: id, Namespace: namespace, Step: step, NoEffect: answers.NoEffect,
					Answers: &apiv1.Answers{SameKey: answers.SameKey, Repeat: answers.Repeat},
				}
				return repair(cmd, a, client, request, input, dryRun)
			}
			if dryRun {
				return previewRerun(cmd.Context(), a, client,
					&apiv1.PreviewRerunRequest{Id: id, Namespace: namespace, RetryFrom: from, Answers: answers})
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RetryJob,
				&apiv1.RetryJobRequest{Id: id, Namespace: namespace, From: from, Resend: resend, Answers: answers})
			return reportRetry(a, id, answer, err)
		})
	cmd.Example = cli.Examples(
		"fanfold job retry 01M84AC5",
		"fanfold job retry 01M84AC5 --same-key payout",
		"fanfold job retry 01M84AC5 -i @corrected.json",
		"fanfold job retry 01M84AC5 --step ship -i @corrected.json",
		"fanfold job retry 01M84AC5 --from ship",
	)
	cmd.Long = `Retries a failed or canceled job under the same ID. --dry-run lists one action for each step:

  KEEP    The step succeeded, and its result is reused.
  SKIP    The step stays out: its branch was not taken, or the job continued without it.
  RESUME  The step continues where it stopped, with the same idempotency key. A map keeps
          the items that succeeded, and a child job is retried in place.
  RUN     The step runs from its start: it has not run yet, it was compensated, or it comes
          after a step that had succeeded and runs again. Its idempotency key is new, unless
          it has failed and gets the same input again.

` + answersHelp + `

With --input, the job gets a corrected input. Steps and journal entries that succeeded keep their
results. A step whose input changes runs under a new key, so it must not have had its effect. If the
retry is rejected, the error says what to do: correct one step's own input with --step, or look up a
key and confirm with --no-effect that nothing has happened under it.

A job cannot be retried while it is being compensated, while another job holds its unique key, or
while its schedule's overlap policy forbids it. The key and the schedule of a child job are those
of its top-level job. If the rest of its saga was compensated, retry the top-level job instead.

A durable function keeps its journal. With --from, it forgets the given entry and all later ones,
and runs them again. A failed step keeps its idempotency key, and later calls become new jobs. This
rewind also works for a job that is held or whose step waits for a retry, and for a called function,
whose callers are then retried too. A message that was sent is not sent again. If it has changed, the
job is held, unless you pass --resend.`
	cmd.Flags().StringVarP(&input, "input", "i", "",
		"corrected input: JSON, @FILE, or - for stdin (default: the job's input)")
	cmd.Flags().StringVar(&step, "step", "", "give --input to this step, which reads an earlier result")
	answerFlags(cmd, answers, true)
	cli.ForceInputFlag(cmd)
	rewindFlags(cmd, &from, &resend)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	return cmd
}

func rewindFlags(cmd *cobra.Command, from *string, resend *bool) {
	cmd.Flags().BoolVar(resend, "resend", false, "with --from, also send messages that differ from those already sent")
	cmd.Flags().StringVar(from, "from", "", "journal entry to run again: [STEP:]NUMBER, NAME or NAME#OCCURRENCE")
}

// reportRetry prints the outcome of a retry of the job with the given ID.
func reportRetry(a *cli.App, id string, answer *apiv1.RetryJobResponse, err error) error {
	warnOfRetry(a, answer)
	if top := answer.GetResumed(); top != "" {
		return a.Done(err, "job %s is %s, and will resume job %s", top, answer.GetState(), id)
	}
	return a.Done(err, "job %s is %s", id, answer.GetState())
}

func warnOfRetry(a *cli.App, answer *apiv1.RetryJobResponse) {
	if note := answer.GetNote(); note != "" {
		fmt.Fprintln(a.Err, "warning:", output.Plain(note))
	}
}

// previewRerun prints the dry run of a retry or a fork.
func previewRerun(ctx context.Context, a *cli.App, client *apiclient.Client, q *apiv1.PreviewRerunRequest) error {
	plan, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.PreviewRerun, q)
	if err != nil {
		return err
	}
	for _, warning := range plan.GetWarnings() {
		fmt.Fprintln(a.Err, "warning:", output.Plain(warning))
	}
	for _, signal := range plan.GetSignals() {
		fmt.Fprintln(a.Err, "signal that is received again:", output.Plain(signal))
	}
	if plan.GetPartial() {
		fmt.Fprintln(a.Err, "some child jobs have too many steps to list")
	}
	err = a.Printer().Message(plan, func(rows *output.Rows) {
		rows.Add("STEP", "ACTION", "REASON")
		for _, row := range statusview.RerunRows(plan.GetSteps()) {
			rows.Add(row.Step, row.Action, row.Reason)
		}
	})
	if refusal := plan.GetRefusal(); err == nil && refusal != "" {
		return exit.With(exit.Conflict, "", errors.New(output.Plain(refusal)))
	}
	return err
}

func jobForkCmd(a *cli.App) *cobra.Command {
	request := &apiv1.ForkJobRequest{Answers: new(apiv1.Answers)}
	var input string
	var results []string
	var dryRun bool
	cmd := onJob(a, "fork ID [--from STEP] [-i JSON|@FILE|-]", "Fork a job: start a new job from one of its steps",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			request.Id, request.Namespace = id, namespace
			request.NewId = ulid.Make().String()
			if cmd.Flags().Changed("input") {
				doc, err := a.ReadInput(input)
				if err != nil {
					return err
				}
				request.Input = &apiv1.Value{Inline: doc}
				if err := cli.CheckCorrection(cmd, client, namespace, id, "", doc); err != nil {
					return err
				}
			}
			for _, r := range results {
				step, value, _ := strings.Cut(r, "=")
				doc, err := userinput.Input([]byte(value))
				if err != nil {
					return exit.Usagef("invalid --result %q: expected STEP=JSON: %v", r, err)
				}
				if request.Results == nil {
					request.Results = make(map[string][]byte)
				}
				request.Results[step] = doc
			}
			preview := &apiv1.PreviewRerunRequest{Id: id, Namespace: namespace, Answers: request.Answers}
			preview.Fork = &apiv1.ForkPreview{
				From: request.From, Input: request.Input, Results: request.Results, Force: request.Force,
			}
			if dryRun {
				return previewRerun(cmd.Context(), a, client, preview)
			}
			// The fork reports its own errors.
			plan, _ := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.PreviewRerun, preview)
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ForkJob, request)
			if err != nil {
				return err
			}
			for _, warning := range plan.GetWarnings() {
				fmt.Fprintln(a.Err, "warning:", output.Plain(warning))
			}
			return a.Printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) })
		})
	cmd.Example = cli.Examples(
		"fanfold job fork 01M84AC5 --from ship",
		"fanfold job fork 01M84AC5 --repeat '*'",
	)
	cmd.Long = `Starts a new job from a step of an existing job and prints the new ID. Without --from, every step
runs again.

To repair a failed job, use "fanfold job retry --input" instead: a fork has new idempotency keys, and
lacks the original's unique key, job key, batch and signals. A failed or canceled original is replaced:
it leaves the dead-letter queue, and can no longer be retried.

` + answersHelp + `

The fork reuses the result of every step that succeeded, except the given step, compensated
steps, and the steps that come after either. All other steps run from their start. A branch that
was decided stays decided, unless the fork starts at or before the decision. --dry-run lists
each step as KEEP, SKIP or RUN.`
	cmd.Flags().StringVar(&request.From, "from", "", "first step or journal entry to run again")
	cmd.Flags().StringVarP(&input, "input", "i", "",
		"new input: JSON, @FILE, or - for stdin (default: the original job's input)")
	cmd.Flags().StringArrayVar(&results, "result", nil, "override the result of an earlier step, as STEP=JSON (repeatable)")
	answerFlags(cmd, request.Answers, false)
	cmd.Flags().BoolVar(&request.Force, "force", false,
		"fork a child job or a job that was replaced, and accept an input that does not fit its type")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	return cmd
}
