package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// waitStepMS is the long-poll timeout of one GetJob call. A response that is lost in a failover
// delays the command by at most this long.
const waitStepMS = 2000

// awaitJob waits for a job to finish and prints its result. It returns an error if the job failed
// or was canceled.
func (a *app) awaitJob(ctx context.Context, client *apiclient.Client, namespace, id string) error {
	show, step := a.bars(), int64(waitStepMS)
	if show != nil {
		step = barStep.Milliseconds()
		defer show() // erase the bars before an error is printed
	}
	steps := tracker(client, namespace, id)
	for {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
			&apiv1.GetJobRequest{Id: id, Namespace: namespace, WaitMs: step, WithResult: true})
		if err != nil {
			return err
		}
		if show != nil {
			var bars []progress.Bar
			if !ended(answer.GetJob().GetState()) {
				bars = steps.Bars(ctx, answer.GetJob())
			}
			show(bars[:min(len(bars), barsMax)]...)
		}
		if ended(answer.GetJob().GetState()) {
			return a.printResult(ctx, client, answer)
		}
	}
}

// maxBars limits the steps shown while a command waits, so that they fit on a terminal.
const barsMax = 10

func ended(state string) bool { return state == "SUCCESS" || state == "FAILURE" || state == "CANCELED" }

// jobOutcome is the JSON output for a finished job.
type jobEnd struct {
	ID     string           `json:"id"`
	State  string           `json:"state"`
	Result json.RawMessage  `json:"result,omitempty"`
	Error  *apiv1.TaskError `json:"error,omitempty"`
}

// printResult prints the result of a finished job. It returns an error unless the job succeeded.
func (a *app) printResult(ctx context.Context, client *apiclient.Client, answer *apiv1.GetJobResponse) error {
	job := answer.GetJob()
	end := jobEnd{ID: job.GetId(), State: job.GetState(), Error: job.GetError()}
	if job.GetState() == "SUCCESS" {
		var document bytes.Buffer
		request := &apiv1.ReadValueRequest{Id: job.GetId(), Namespace: job.GetNamespace(), What: &apiv1.ReadValueRequest_Result{Result: true}}
		if result := answer.GetResult(); result != nil && !result.GetLarge() {
			document.Write(result.GetResult())
		} else if err := client.ReadValue(ctx, &document, request); err != nil {
			return err
		}
		end.Result = document.Bytes()
	}
	if !output.Format(a.format).IsTable() {
		if err := a.printEnd(end); err != nil {
			return err
		}
	} else if end.Result != nil {
		if note := encodedNote(end.Result); note != "" {
			fmt.Fprintln(a.err, "note: the value is", note)
		} else if _, ok := asTable(end.Result); ok {
			fmt.Fprintf(a.err, "note: the value refers to a table; `fanfold job table %s` prints its rows\n", job.GetId())
		}
		if _, err := fmt.Fprintf(a.out, "%s\n", output.Document(a.out, end.Result)); err != nil {
			return err
		}
	}
	return jobError(job)
}

// printOutcome prints a job's outcome as JSON. A result at the nesting limit of encoding/json
// cannot be encoded inside another object, so it is spliced into the output instead.
func (a *app) printEnd(end jobEnd) error {
	err := a.printer().Value(end, nil)
	if err == nil || end.Result == nil {
		return err
	}
	result := end.Result
	end.Result = nil
	head, err := json.Marshal(end)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.out, "%s,\"result\":%s}\n", bytes.TrimSuffix(head, []byte("}")), output.Document(a.out, result))
	return err
}

// jobError returns the error for a failed or canceled job, and nil otherwise.
func jobError(job *apiv1.JobStatus) error {
	switch job.GetState() {
	case "FAILURE":
		return exit.With(exit.JobFailed, "see `fanfold job show "+job.GetId()+"`; fix the cause, then run `fanfold job retry "+job.GetId()+"`",
			fmt.Errorf("job %s failed: %s", job.GetId(), taskError(job.GetError())))
	case "CANCELED":
		reason := job.GetCancelReason()
		if reason == "" {
			reason = "no reason given"
		}
		return exit.With(exit.JobCanceled, "", errors.New("job "+job.GetId()+" was canceled: "+reason))
	}
	return nil
}

func taskError(e *apiv1.TaskError) string {
	if e == nil {
		return "no error was recorded"
	}
	place := glance.Task(e.GetStep(), e.GetShard())
	if place != "" {
		place += ": "
	}
	return place + e.GetMessage()
}
