package jobcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// maxShownInput keeps `job show` from downloading a large input each time. It is the size up to
	// which an input is stored with its job.
	maxShownInput = 256 << 10
	// maxTableInput keeps the steps of a job on the screen.
	maxTableInput = 4 << 10
)

var errInputTooLarge = errors.New("it is larger than 256 KiB; in Go, Client.ReadInput reads it")

// inputBuffer collects an input, and stops the download of one that is too large.
type inputBuffer struct{ doc []byte }

func (b *inputBuffer) Write(p []byte) (int, error) {
	if room := maxShownInput - len(b.doc); len(p) > room {
		b.doc = append(b.doc, p[:room]...)
		return 0, errInputTooLarge
	}
	b.doc = append(b.doc, p...)
	return len(p), nil
}

// readJobInput returns a job's input on one line. If it cannot, it says why and returns nil, so
// that the rest of the job is still shown.
func readJobInput(ctx context.Context, a *cli.App, client *apiclient.Client, job *apiv1.JobStatus) json.RawMessage {
	var input inputBuffer
	var line bytes.Buffer
	err := client.ReadValue(ctx, &input, &apiv1.ReadValueRequest{
		Id: job.GetId(), Namespace: job.GetNamespace(), What: &apiv1.ReadValueRequest_Input{Input: true},
	})
	if err == nil && job.GetInputWrapped() {
		var fork struct{ Input json.RawMessage }
		err = json.Unmarshal(input.doc, &fork)
		input.doc = fork.Input
	}
	if err == nil {
		err = json.Compact(&line, input.doc)
	}
	if err != nil {
		a.Note("warning: the input is not shown: %s", output.Plain(err.Error()))
		return nil
	}
	return line.Bytes()
}

// readRunInput returns the input of the current run, on one line, if a job is one function that has
// continued as new. That is what `job retry --input` corrects. Otherwise it returns nil.
func readRunInput(ctx context.Context, client *apiclient.Client, job *apiv1.JobStatus) json.RawMessage {
	steps := job.GetSteps()
	if len(steps) != 1 || !steps[0].GetFunction() {
		return nil
	}
	page, _ := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJournal,
		&apiv1.ListJournalRequest{Id: job.GetId(), Namespace: job.GetNamespace(), PageSize: 1})
	if page.GetRun() == 0 {
		return nil
	}
	var input inputBuffer
	var line bytes.Buffer
	err := client.ReadValue(ctx, &input, &apiv1.ReadValueRequest{
		Id: job.GetId(), Namespace: job.GetNamespace(),
		What: &apiv1.ReadValueRequest_Journal{Journal: &apiv1.JournalRef{Step: steps[0].GetName(), Number: 1}},
	})
	if err != nil || json.Compact(&line, input.doc) != nil {
		return nil
	}
	return line.Bytes()
}

// inputText returns an input for the table of `job show`.
func inputText(input []byte) string {
	if note := encodedNote(input); note != "" {
		return "(" + note + ")"
	}
	if len(input) > maxTableInput {
		return clip(string(input), maxTableInput) + " (-o json prints all of it)"
	}
	return string(input)
}

// clip cuts a text after n bytes, and marks the cut.
func clip(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return strings.ToValidUTF8(text[:n], "") + "…"
}
