package sdk

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Cancel cancels a job. Tasks that have not started never will, and the contexts of running ones
// are canceled with cause [ErrJobCanceled]. No attempt starts after Cancel returns. It returns
// [ErrConflict] if the job has already succeeded or failed. It also does so for a compensation job, and
// for a child job whose parent may then fail and compensate other jobs; see BulkConfig.Force.
//
//go:noinline
func (c *Client) Cancel(ctx context.Context, id, reason string) error {
	return c.cancel(ctx, &apiv1.CancelJobRequest{Id: id, Reason: reason})
}

// CancelWithoutCompensation is like [Client.Cancel], but the effects of the job and of its attached
// child jobs stay. Steps from [Finally] still run, and a retry resumes the job under the same keys. It
// returns [ErrConflict] for an attached child job, and once a compensation has begun. Requires cluster
// version 11, and the role operate.
func (c *Client) CancelWithoutCompensation(ctx context.Context, id, reason string) error {
	return c.cancel(ctx, &apiv1.CancelJobRequest{Id: id, Reason: reason, NoCompensation: true})
}

func (c *Client) cancel(ctx context.Context, q *apiv1.CancelJobRequest) error {
	q.Namespace = c.cfg.Namespace
	return c.mutate(ctx, "cancel job "+q.Id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.CancelJob(ctx, q)
		if err == nil && State(res.State) != Canceled {
			return &APIError{Code: "CONFLICT", Message: "it has already finished: " + res.State, kind: ErrConflict}
		}
		return err
	}, nil)
}

// Retry runs the failed and canceled steps of a finished job again, and keeps those that succeeded.
// It returns [ErrNotEnded] for an unfinished job. If the retry could repeat or skip an effect, it
// returns [ErrConflict] until it has [Answers].
//
// If a race has failed, all its branches resume, except one whose fallback has already produced a
// result or started a map, a fold or child jobs. A fold over a map starts over if the race had
// continued without it.
//
//go:noinline
func (c *Client) Retry(ctx context.Context, id string, answers ...Answers) error {
	return c.RetryFrom(ctx, id, "", answers...)
}

// RepairConfig says what [Client.Repair] corrects.
type RepairConfig struct {
	// Input is the whole corrected input, of at most 256 KiB. For a function that has continued as new,
	// it is that of the current run. With nil, the input stays.
	Input any
	// Step gives Input to this step instead of the job, if the step reads an earlier result.
	Step string
	// NoEffect names the steps that you have looked up, and found to have had no effect.
	NoEffect []string
}

// Repair is like [Client.Retry], but corrects an input. Steps and journal entries that succeeded keep
// their results, and a logged warning names those that were made from the old input. An equal input
// makes a plain retry.
//
// A step whose input changes runs under a new idempotency key. So that it cannot have its effect twice,
// Repair returns [ErrConflict] unless that step never started, was compensated, was rejected
// with [NoEffect], or is named in cfg.NoEffect or an answer. It also does so if no step would read the change.
// The error has the key to look up, or the step to correct.
func (c *Client) Repair(ctx context.Context, id string, cfg RepairConfig, answers ...Answers) error {
	q := &apiv1.RetryJobWithInputRequest{Id: id, Step: cfg.Step, NoEffect: cfg.NoEffect, Answers: joinAnswers(answers)}
	if cfg.Input != nil {
		doc, err := c.document(reflect.TypeOf(cfg.Input), cfg.Input)
		if err != nil {
			return fmt.Errorf("sdk: retry job %s: %w: %w", id, ErrInvalid, err)
		}
		q.Input = &apiv1.Value{Inline: doc}
	}
	q.Namespace = c.cfg.Namespace
	return c.mutate(ctx, "retry job "+q.Id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.RetryJobWithInput(ctx, q)
		if err == nil && res.Note != "" {
			c.log.Warn(res.Note, "job", q.Id)
		}
		return err
	}, ErrNotEnded)
}

// RetryFrom is like [Client.Retry], but a durable function forgets the given journal entry and all
// later ones, and runs them again. A failed step keeps its key; calls become new jobs. The entry
// is a number, a name, or "name#occurrence", after "step:" if the job has several functions.
//
// From version 8, it also rewinds a job that is held or whose step waits for a retry, and forgets
// the step that has begun. For a called function that has failed, it retries the top-level job,
// which resumes the call: await that job. A message that was sent is not sent again, and a changed
// one holds the job until `fanfold job retry --resend`.
func (c *Client) RetryFrom(ctx context.Context, id, entry string, answers ...Answers) error {
	q := &apiv1.RetryJobRequest{Id: id, Namespace: c.cfg.Namespace, From: entry, Answers: joinAnswers(answers)}
	var answer *apiv1.RetryJobResponse
	err := c.mutate(ctx, "retry job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.RetryJob(ctx, q)
		if err == nil {
			answer = res
		}
		return err
	}, ErrNotEnded)
	if answer.GetNote() != "" {
		c.log.Warn(answer.Note, "job", id)
	}
	return err
}

// Start starts a scheduled job immediately. It has no effect on a job that has already started.
func (c *Client) Start(ctx context.Context, id string) error {
	return c.start(ctx, "start job "+id, &apiv1.StartJobRequest{Id: id})
}

// StartAt reschedules a job that is waiting for its start time. It returns [ErrConflict] if the job
// has already started.
func (c *Client) StartAt(ctx context.Context, id string, t time.Time) error {
	return c.start(ctx, "move job "+id, &apiv1.StartJobRequest{Id: id, NotBeforeMs: t.UnixMilli()})
}

func (c *Client) start(ctx context.Context, what string, req *apiv1.StartJobRequest) error {
	req.Namespace = c.cfg.Namespace
	return c.mutate(ctx, what, sending(rpc.StartJob, req), nil)
}

// Purge deletes a finished job and its results. It returns [ErrNotEnded] for an unfinished job, and
// [ErrConflict] if that would abandon a stuck compensation; see BulkConfig.Force.
//
//go:noinline
func (c *Client) Purge(ctx context.Context, id string) error {
	q := &apiv1.PurgeJobRequest{Id: id, Namespace: c.cfg.Namespace}
	return c.mutate(ctx, "purge job "+id, sending(rpc.PurgeJob, q), ErrNotFound)
}

// Pause pauses a job: no new tasks start, running tasks finish, and its timeouts are suspended. Its
// state becomes [Paused]. reason is free text.
func (c *Client) Pause(ctx context.Context, id, reason string) error {
	return c.pause(ctx, "pause job "+id, &apiv1.PauseJobRequest{Id: id, Reason: reason})
}

// PauseBefore sets a breakpoint: the job pauses just before step starts. It returns [ErrConflict]
// if the step has already started.
func (c *Client) PauseBefore(ctx context.Context, id, step, reason string) error {
	return c.pause(ctx, "pause job "+id+" before step "+step, &apiv1.PauseJobRequest{Id: id, Before: step, Reason: reason})
}

func (c *Client) pause(ctx context.Context, what string, req *apiv1.PauseJobRequest) error {
	req.Namespace = c.cfg.Namespace
	return c.mutate(ctx, what, sending(rpc.PauseJob, req), nil)
}

// MapSettings are the settings of a map that can change while it runs. A nil field is left
// unchanged.
type MapSettings struct {
	MaxParallel *int // see MaxParallel
	Tolerate    *int // see Tolerate; items that are already dead count
}

// SetMap changes the settings of a job's map step. Running items continue. It returns [ErrConflict]
// unless the map has started and is not done. A failed map can be changed before the job is
// retried.
func (c *Client) SetMap(ctx context.Context, id, step string, s MapSettings) error {
	req := &apiv1.SetMapRequest{Id: id, Namespace: c.cfg.Namespace, Step: step}
	if s.MaxParallel != nil {
		req.MaxParallel = new(uint32(min(max(*s.MaxParallel, 0), math.MaxUint32))) // the cluster validates it
	}
	if s.Tolerate != nil {
		if *s.Tolerate < 0 {
			return fmt.Errorf("sdk: set map %s of job %s: %w: Tolerate is %d, which is negative", step, id, ErrInvalid, *s.Tolerate)
		}
		req.Tolerate = new(uint64(*s.Tolerate))
	}
	return c.mutate(ctx, "set map "+step+" of job "+id, sending(rpc.SetMap, req), nil)
}

// Resume resumes a paused job. If the job is not paused, it clears its breakpoints.
func (c *Client) Resume(ctx context.Context, id string) error {
	q := &apiv1.ResumeJobRequest{Id: id, Namespace: c.cfg.Namespace}
	return c.mutate(ctx, "resume job "+id, sending(rpc.ResumeJob, q), nil)
}

// ForkOption is an option of [Client.Fork].
type ForkOption func(*Client, *apiv1.ForkJobRequest) error

// WithInput replaces the input of the original job in the fork.
func WithInput(v any) ForkOption {
	return func(c *Client, q *apiv1.ForkJobRequest) error {
		doc, err := c.document(reflect.TypeOf(v), v)
		q.Input = &apiv1.Value{Inline: doc}
		return err
	}
}

// WithAnswers permits a fork that could repeat an effect. A fork cannot keep a key.
func WithAnswers(answers Answers) ForkOption {
	return func(_ *Client, q *apiv1.ForkJobRequest) error {
		q.Answers = joinAnswers([]Answers{answers})
		return nil
	}
}

// WithForce permits the fork of a failed child job, whose parent can then no longer be retried, or of a job
// that was replaced before.
func WithForce() ForkOption {
	return func(_ *Client, q *apiv1.ForkJobRequest) error {
		q.Force = true
		return nil
	}
}

// WithStepResult makes the fork use v as the result of an earlier step.
func WithStepResult(step string, v any) ForkOption {
	return func(c *Client, q *apiv1.ForkJobRequest) error {
		doc, err := c.document(reflect.TypeOf(v), v)
		if q.Results == nil {
			q.Results = map[string][]byte{}
		}
		q.Results[step] = doc
		return err
	}
}

// document encodes v, whose static type is t, as JSON and applies the client's codec.
func (c *Client) document(t reflect.Type, v any) ([]byte, error) {
	doc, err := jsontype.Marshal(t, v)
	if err != nil {
		return nil, err
	}
	return c.seal(doc)
}

// Fork starts a new job from a step of an existing one, in any state, and returns the new job's id.
//
// The fork runs the given step, every step after it, and every step that a retry would run again.
// It reuses the results of the other steps, and does not compensate those if it fails. If the
// step's name is "", every step runs. A fork has new idempotency keys, so it returns [ErrConflict]
// for a step that may have had its effect, unless [WithAnswers] permits that. It replaces a failed or
// canceled original, which can then no longer be retried. To correct an input, prefer [Client.Repair].
//
// from can also be a journal entry, as for [Client.RetryFrom]. The fork then takes over the entries
// before it.
//
// The losers of a race whose result is reused do not run, even with [LetRun]. A fork of a fork
// cannot run the steps that the first fork reused or left out, nor decide their branches again. The
// original lists its latest 20 forks.
func (c *Client) Fork(ctx context.Context, id, from string, opts ...ForkOption) (newID string, err error) {
	q := &apiv1.ForkJobRequest{Id: id, Namespace: c.cfg.Namespace, From: from, NewId: NewJobID()}
	for _, o := range opts {
		if err := o(c, q); err != nil {
			return "", fmt.Errorf("sdk: fork job %s: %w: %w", id, ErrInvalid, err)
		}
	}
	err = c.mutate(ctx, "fork job "+id, sending(rpc.ForkJob, q), nil)
	return q.NewId, err
}

// ChangeInput replaces the input of an unfinished job. Steps that start later get the new input;
// branches that were already decided stay decided.
//
// It returns [ErrConflict] if a step that reads the input is running, has processed a part of it as
// a list, or may need it for compensation. It also does so if no remaining step reads the input, and
// until it has [Answers] for a step that was tried, whose service would ignore the new input.
func (c *Client) ChangeInput(ctx context.Context, id string, v any, answers ...Answers) error {
	return c.ChangeTaskInput(ctx, id, "", v, answers...)
}

// ChangeTaskInput replaces the input of one task that is queued, blocked or awaiting a retry.
func (c *Client) ChangeTaskInput(ctx context.Context, id, step string, v any, answers ...Answers) error {
	doc, err := c.document(reflect.TypeOf(v), v)
	if err != nil {
		return fmt.Errorf("sdk: change the input of job %s: %w: %w", id, ErrInvalid, err)
	}
	value, err := c.value(ctx, doc)
	if err != nil {
		return fmt.Errorf("sdk: change the input of job %s: %w", id, err)
	}
	return c.mutate(ctx, "change the input of job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		q := &apiv1.ChangeInputRequest{Id: id, Namespace: c.cfg.Namespace, Step: step, Input: value}
		q.Answers = joinAnswers(answers)
		_, err := api.ChangeInput(ctx, q)
		return err
	}, nil)
}

// VersionStatus is a workflow version that unfinished jobs use, with the worker version that they
// are pinned to.
type VersionStatus = apiv1.VersionStatus

// Bind pins an existing job to a worker version, or unpins it if version is empty. Running tasks
// finish where they are.
func (c *Client) Bind(ctx context.Context, id, version string) error {
	q := &apiv1.BindJobRequest{Id: id, Namespace: c.cfg.Namespace, Version: version}
	return c.mutate(ctx, "bind job "+id, sending(rpc.BindJob, q), nil)
}

// Roll moves all unfinished jobs of a workflow from one worker version to another, and returns
// their number. An empty workflow selects all workflows. An empty version means unpinned: any
// worker may run the job.
func (c *Client) Roll(ctx context.Context, workflow, from, to string) (jobs int, err error) {
	q := &apiv1.RollJobsRequest{Namespace: c.cfg.Namespace, Workflow: workflow, From: from, To: to}
	for more := true; more && err == nil; more = q.PageToken != "" {
		err = c.mutate(ctx, fmt.Sprintf("roll jobs from version %q to %q", from, to), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.RollJobs(ctx, q)
			if err == nil {
				jobs, q.PageToken = jobs+int(res.Jobs), res.NextPageToken
			}
			return err
		}, nil)
	}
	return jobs, err
}

// Versions lists the versions of a workflow that unfinished jobs use, and the workers that serve
// them. An empty workflow selects all. A worker version that no job is pinned to is listed with an
// empty Workflow.
func (c *Client) Versions(ctx context.Context, workflow string) (all []*VersionStatus, err error) {
	q := &apiv1.ListVersionsRequest{Namespace: c.cfg.Namespace, Workflow: workflow}
	res, err := c.unary(ctx, readCall, rpc.ListVersions, q)
	if err != nil {
		return nil, fmt.Errorf("sdk: versions: %w", err)
	}
	return res.GetVersions(), nil
}
