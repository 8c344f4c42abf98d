package jobcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func jobResultCmd(a *cli.App) *cobra.Command {
	var wait, partial bool
	var step string
	var timeout time.Duration
	cmd := onJob(a, "result ID", "Print the result of a job",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			ctx := cmd.Context()
			if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			if step != "" {
				return printStepResult(ctx, a, client,
					&apiv1.ReadValueRequest{
						Id: id, Namespace: namespace, What: &apiv1.ReadValueRequest_Step{Step: step}, Partial: partial,
					})
			}
			if partial {
				return exit.Usagef("--partial requires --step with the name of a map step")
			}
			if wait {
				return awaitJob(ctx, a, client, namespace, id)
			}
			answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
				&apiv1.GetJobRequest{Id: id, Namespace: namespace, WithResult: true})
			if err != nil {
				return err
			}
			if !finished(answer.GetJob().GetState()) {
				return exit.With(exit.Conflict, "add --wait",
					errNotFinished(answer.GetJob()))
			}
			return printResult(ctx, a, client, answer)
		})
	cmd.Example = cli.Examples("fanfold job result 01M84AC5 --wait --timeout 1m")
	cmd.Annotations = cli.DashboardControl("page job")
	cmd.Flags().StringVar(&step, "step", "", "print the result of this finished step instead")
	cmd.Flags().BoolVar(&partial, "partial", false, "print the results so far of an unfinished map (requires --step)")
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the job and its compensation to finish")
	userinput.DurationVar(cmd.Flags(), &timeout, "timeout", 0, "stop waiting after this duration (default: no timeout)")
	return cmd
}

// printStepResult prints the result of one step. For a map, that is the list of its results.
func printStepResult(ctx context.Context, a *cli.App, client *apiclient.Client, what *apiv1.ReadValueRequest) error {
	var document bytes.Buffer
	if err := client.ReadValue(ctx, &document, what); err != nil {
		return err
	}
	if note := encodedNote(document.Bytes()); note != "" {
		fmt.Fprintln(a.Err, "note: the value is", note)
	}
	_, err := fmt.Fprintf(a.Out, "%s\n", output.Document(a.Out, document.Bytes()))
	return err
}

// waitStepMS is the long-poll timeout of one GetJob call. A response that is lost in a failover
// delays the command by at most this long.
const waitStepMS = 2000

// awaitJob waits for a job and its compensation to finish, and prints its result. It returns an
// error if the job failed or was canceled.
func awaitJob(ctx context.Context, a *cli.App, client *apiclient.Client, namespace, id string) error {
	answer, err := awaitEnd(ctx, a, client, namespace, id)
	if err != nil {
		return err
	}
	if answer.GetJob().GetState() != "SUCCESS" {
		// The job's outcome is certain, so it is reported even if this wait is cut short.
		err := awaitCompensation(ctx, a, client, answer.GetJob())
		if code, _ := exit.Of(err); err != nil && code != exit.NotFound { // a purge ends the wait too
			fmt.Fprintln(a.Err, "note: the compensation may still be running; stopped waiting:", err)
		}
	}
	return printResult(ctx, a, client, answer)
}

// awaitCompensation waits until a finished job is compensated, or its compensation is stuck. A
// retry would be rejected before that. One compensation job can follow another: first for the
// losers of a race, then for the rest.
func awaitCompensation(ctx context.Context, a *cli.App, client *apiclient.Client, job *apiv1.JobStatus) error {
	request := &apiv1.GetJobRequest{Id: job.GetId(), Namespace: job.GetNamespace()}
	awaited := ""
	for job.GetUndo().GetState() == "UNDOING" && job.GetUndo().GetId() != awaited {
		awaited = job.GetUndo().GetId()
		fmt.Fprintln(a.Err, "note: waiting for the compensation, job", awaited)
		if _, err := awaitEnd(ctx, a, client, request.Namespace, awaited); err != nil {
			return err
		}
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob, request)
		if err != nil {
			return err
		}
		job = answer.GetJob()
	}
	return nil
}

// awaitEnd waits for a job to finish, and shows its progress.
func awaitEnd(
	ctx context.Context, a *cli.App, client *apiclient.Client, namespace, id string,
) (*apiv1.GetJobResponse, error) {
	show, step := a.Bars(), int64(waitStepMS)
	if show != nil {
		step = cli.BarInterval.Milliseconds()
		defer show() // erase the bars before an error is printed
	}
	steps := newTracker(client, namespace, id)
	for {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
			&apiv1.GetJobRequest{Id: id, Namespace: namespace, WaitMs: step, WithResult: true})
		if err != nil {
			return nil, err
		}
		if show != nil {
			var bars []progress.Bar
			if !finished(answer.GetJob().GetState()) {
				bars = steps.Bars(ctx, answer.GetJob())
			}
			show(bars[:min(len(bars), maxBars)]...)
		}
		if finished(answer.GetJob().GetState()) {
			return answer, nil
		}
	}
}

// maxBars limits the steps shown while a command waits, so that they fit on a terminal.
const maxBars = 10

func finished(state string) bool {
	return state == "SUCCESS" || state == "FAILURE" || state == "CANCELED"
}

// jobOutcome is the JSON output for a finished job.
type jobOutcome struct {
	ID     string           `json:"id"`
	State  string           `json:"state"`
	Result json.RawMessage  `json:"result,omitempty"`
	Error  *apiv1.TaskError `json:"error,omitempty"`
}

// printResult prints the result of a finished job. It returns an error unless the job succeeded.
func printResult(ctx context.Context, a *cli.App, client *apiclient.Client, answer *apiv1.GetJobResponse) error {
	job := answer.GetJob()
	end := jobOutcome{ID: job.GetId(), State: job.GetState(), Error: job.GetError()}
	if job.GetState() == "SUCCESS" {
		var document bytes.Buffer
		request := &apiv1.ReadValueRequest{
			Id: job.GetId(), Namespace: job.GetNamespace(), What: &apiv1.ReadValueRequest_Result{Result: true},
		}
		if result := answer.GetResult(); result != nil && !result.GetLarge() {
			document.Write(result.GetResult())
		} else if err := client.ReadValue(ctx, &document, request); err != nil {
			return err
		}
		end.Result = document.Bytes()
	}
	if !output.Format(a.Format).IsTable() {
		if err := printOutcome(a, end); err != nil {
			return err
		}
	} else if end.Result != nil {
		if note := encodedNote(end.Result); note != "" {
			fmt.Fprintln(a.Err, "note: the value is", note)
		} else if _, ok := asTable(end.Result); ok {
			fmt.Fprintf(a.Err, "note: the value refers to a table; %s prints its rows\n", jobCommand(job, "table"))
		}
		if _, err := fmt.Fprintf(a.Out, "%s\n", output.Document(a.Out, end.Result)); err != nil {
			return err
		}
	}
	return jobError(job)
}

// printOutcome prints a job's outcome as JSON. A result at the nesting limit of encoding/json
// cannot be encoded inside another object, so it is spliced into the output instead.
func printOutcome(a *cli.App, end jobOutcome) error {
	err := a.Printer().Value(end, nil)
	if err == nil || end.Result == nil {
		return err
	}
	result := end.Result
	end.Result = nil
	head, err := json.Marshal(end)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Out, "%s,\"result\":%s}\n", bytes.TrimSuffix(head, []byte("}")), output.Document(a.Out, result))
	return err
}

// jobError returns the error for a failed or canceled job, and nil otherwise.
func jobError(job *apiv1.JobStatus) error {
	switch job.GetState() {
	case "FAILURE":
		return exit.With(exit.JobFailed,
			"see "+jobCommand(job, "show")+"; fix the cause, then run "+jobCommand(job, "retry"),
			fmt.Errorf("job %s failed: %s", job.GetId(), taskError(job.GetError())))
	case "CANCELED":
		reason := cmp.Or(job.GetCancelReason(), "no reason given")
		return exit.With(exit.JobCanceled, "", errors.New("job "+job.GetId()+" was canceled: "+reason))
	}
	return nil
}

func taskError(e *apiv1.TaskError) string {
	if e == nil {
		return "no error was recorded"
	}
	place := statusview.TaskName(e.GetStep(), e.GetShard())
	if place != "" {
		place += ": "
	}
	return place + e.GetMessage()
}

// errNotFinished returns the error for a job that has no result yet.
func errNotFinished(job *apiv1.JobStatus) error {
	return fmt.Errorf("job %s is %s and has no result yet", job.GetId(), statusview.JobState(job))
}

// encodedNote describes a value that an SDK codec has encoded, or returns "" for a plain value. The
// command line does not have the codec's keys.
func encodedNote(doc []byte) string {
	i := bytes.Index(doc, []byte(`{"$encoded":`))
	if i < 0 {
		return ""
	}
	var e struct {
		Codec string `json:"$encoded"`
		Key   string `json:"key"`
	}
	if err := json.NewDecoder(bytes.NewReader(doc[i:])).Decode(&e); err != nil || e.Codec == "" {
		return ""
	}
	what := "encoded"
	if i > 0 {
		what = "partly encoded"
	}
	return fmt.Sprintf("%s by %s, key %q: only a client with that key can decode it", what, e.Codec, e.Key)
}

// watchIntervalMS is the minimum interval between updates of a watched job.
const watchIntervalMS = 200

func jobWatchCmd(a *cli.App) *cobra.Command {
	cmd := onJob(a, "watch ID", "Follow a job's progress until it finishes",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			ctx := cmd.Context()
			display := progress.New(a.Out)
			show, stop := newTracker(client, namespace, id).Follow(ctx, display.Show)
			defer stop()
			var last *apiv1.JobStatus
			for last == nil || !finished(last.GetState()) { // a change of leader may end the stream early
				err := apiclient.Stream(ctx, client,
					func(api apiv1connect.FanfoldClient) (*connect.ServerStreamForClient[apiv1.WatchJobResponse], error) {
						return api.WatchJob(ctx,
							&apiv1.WatchJobRequest{
								Id: id, Namespace: namespace, IntervalMs: watchIntervalMS,
							})
					},
					func(message *apiv1.WatchJobResponse) error {
						if message.GetJob() == nil {
							return nil
						}
						last = message.GetJob()
						show(last)
						return nil
					})
				if err != nil {
					return err
				}
			}
			stop()
			display.Note("job " + id + " is " + last.GetState())
			return jobError(last)
		})
	cmd.Example = cli.Examples("fanfold job watch 01M84AC5")
	cmd.Annotations = cli.DashboardControl("page job")
	return cmd
}
