// Package journalexport copies the journals of durable functions out of a cluster, and replays the
// copies without effects.
package journalexport

import (
	"context"
	"errors"
	"fmt"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Journal is a function's input and entries, after the client's codec has been reversed.
type Journal struct {
	Task *apiv1.Assignment // its excerpt is complete
	// callInput returns the input of a child job, or nil if that is gone. Most replays need none.
	callInput func(ctx context.Context, job string) ([]byte, error)
	// receipt reads what a step has sent before a rewind. It is nil without a cluster.
	receipt func(ctx context.Context, name string) ([]byte, error)
}

// ErrChanged means that a journal was replaced each time that it was read.
var ErrChanged = errors.New("the journal keeps changing while it is read")

const (
	pageSize = 1000
	maxTries = 5
)

// Read copies the journal of step i of a job.
func Read(ctx context.Context, c *sdk.Client, job *apiv1.JobStatus, i int) (j *Journal, err error) {
	r := reader{c, job, job.Steps[i].Name}
	id, err := ulid.ParseStrict(job.Id)
	if err != nil {
		return nil, err
	}
	task := &apiv1.Assignment{
		Job: job.Id, Task: &apiv1.Task{Job: id[:], Step: uint32(i)}, Step: r.step, Kind: job.Steps[i].Task, Workflow: job.Workflow,
		Headers: job.Headers, Schedule: job.Schedule, TickMs: job.TickMs, TickZone: job.TickZone, Attempt: 1,
	}
	for range maxTries {
		if err = r.entries(ctx, task); !errors.Is(err, ErrChanged) {
			break
		}
	}
	if err == nil {
		task.Input, err = r.value(ctx, &apiv1.ReadValueRequest{Id: job.Id, What: &apiv1.ReadValueRequest_Task{Task: task.Task}})
	}
	if err != nil {
		return nil, fmt.Errorf("read the journal of job %s: %w", job.Id, err)
	}
	return &Journal{Task: task, callInput: r.callInput, receipt: r.receipt}, nil
}

type reader struct {
	client *sdk.Client
	job    *apiv1.JobStatus
	step   string
}

// entries reads as many entries as the journal has at first. Later ones may depend on outcomes that
// the first page lacks.
func (r reader) entries(ctx context.Context, task *apiv1.Assignment) error {
	var x *apiv1.JournalExcerpt
	for x == nil || uint64(len(x.Entries)) < x.Count {
		page, err := r.page(ctx, uint64(len(x.GetEntries())))
		if err != nil {
			return err
		}
		if x == nil {
			x = &apiv1.JournalExcerpt{
				Id: page.JournalId, Count: page.Count, Run: page.Run,
				Begun: page.Begun, HasReceipts: page.HasReceipts, Resend: page.Resend, Lenient: page.Lenient,
			}
			if running := page.Current; running != nil { // a deploy will find it recorded or drained
				x.Begun = &apiv1.JournalEntry{Name: running.Name, Occurrence: running.Occurrence}
			}
			task.Journal, task.Undone = x, page.Undone
			task.V12Rules = page.V12Rules
		} else if page.JournalId != x.Id || len(page.Entries) == 0 {
			return ErrChanged
		}
		for _, e := range page.Entries[:min(len(page.Entries), int(x.Count)-len(x.Entries))] {
			if err := r.fill(ctx, e, x); err != nil {
				return err
			}
			if e.Kind == "call" && e.FinishedMs == 0 {
				x.Running = append(x.Running, e.Number)
			}
			x.Entries = append(x.Entries, e)
		}
	}
	return nil
}

func (r reader) page(ctx context.Context, after uint64) (page *apiv1.ListJournalResponse, err error) {
	q := &apiv1.ListJournalRequest{Id: r.job.Id, Namespace: r.job.Namespace, Step: r.step, After: after, PageSize: pageSize, WithValues: true}
	q.WithCurrent = after == 0
	err = r.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListJournal(ctx, q)
		if err == nil {
			page = res
		}
		return err
	})
	return page, err
}

// fill gives an entry of x its plain value.
func (r reader) fill(ctx context.Context, e *apiv1.JournalEntry, x *apiv1.JournalExcerpt) (err error) {
	switch {
	case e.Large:
		what := &apiv1.ReadValueRequest_Journal{Journal: &apiv1.JournalRef{Step: r.step, Number: e.Number}}
		e.Value, err = r.value(ctx, &apiv1.ReadValueRequest{Id: r.job.Id, What: what})
		e.Large = false
		if page, _ := r.page(ctx, x.Count); page != nil && page.JournalId != x.Id {
			return ErrChanged
		}
	case e.Value != nil:
		e.Value, err = private.Of(r.client).Unseal(e.Value)
	}
	return err
}

func (r reader) value(ctx context.Context, q *apiv1.ReadValueRequest) ([]byte, error) {
	doc, err := private.Of(r.client).ReadValue(ctx, q)
	if err != nil {
		return nil, err
	}
	return private.Of(r.client).Unseal(doc)
}

func (r reader) callInput(ctx context.Context, job string) ([]byte, error) {
	doc, err := r.value(ctx, &apiv1.ReadValueRequest{Id: job, What: &apiv1.ReadValueRequest_Input{Input: true}})
	if errors.Is(err, sdk.ErrNotFound) {
		return nil, nil
	}
	return doc, err
}

func (r reader) receipt(ctx context.Context, name string) ([]byte, error) {
	what := &apiv1.ReadValueRequest_Journal{Journal: &apiv1.JournalRef{Step: r.step, Receipt: name}}
	return r.value(ctx, &apiv1.ReadValueRequest{Id: r.job.Id, What: what})
}

// Forget makes the journal independent of its cluster. A call must then get exactly its recorded input.
func (j *Journal) Forget() {
	j.callInput = func(context.Context, string) ([]byte, error) { return nil, nil }
	j.receipt = nil
}

// Result is how a replay has ended.
type Result struct {
	replay.Outcome
	Deviation *replay.HeldError // of a function that is not strict; nil if it has none
	Loss      *replay.HeldError // a recorded value that the code would not read; nil if there is none
}

// Replay runs f over the journal. The error is not that of the function.
func (j *Journal) Replay(ctx context.Context, f replay.Function) (Result, error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	orAbort := func(read func(context.Context, string) ([]byte, error)) func(string) ([]byte, error) {
		return func(name string) ([]byte, error) {
			doc, err := read(ctx, name)
			if err != nil {
				abort(err)
			}
			return doc, err
		}
	}
	dry := &replay.DryRun{ReadInput: orAbort(j.callInput)}
	if j.receipt != nil {
		dry.ReadReceipt = orAbort(j.receipt)
	}
	done := make(chan replay.Outcome, 1)
	go func() { done <- f(replay.WithDryRun(ctx, dry), j.Task) }()
	select {
	case o := <-done:
		return Result{o, dry.Deviation.Load(), dry.Loss.Load()}, context.Cause(ctx)
	case <-ctx.Done(): // the function's body may never return
		return Result{}, context.Cause(ctx)
	}
}
