package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// JobCommand proposes one command that manages a job, and returns the state machine's answer and
// the index of the entry. A rejection is returned as a *fsm.Refusal error. It sets cmd.By to the
// audit event of ctx (see By).
//
// The command queues with submissions, except for a cancellation, which goes first because it ends
// work. The caller must have checked that the cluster's version supports the command.
func (e *Engine) JobCommand(ctx context.Context, cmd *fsmpb.Command) (fsm.Answer, uint64, error) {
	if cmd.GetCancelJob() != nil {
		return e.one(ctx, urgent, cmd)
	}
	return e.one(ctx, bulk, cmd)
}

// Cancel ends a job. When it has returned no task of the job is granted any more; workers that run
// one are told. A job that has ended keeps its state, which is the answer. It goes before submissions.
func (e *Engine) Cancel(ctx context.Context, job fsm.JobID, reason string) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_CancelJob{
		CancelJob: &fsmpb.CancelJob{Job: job[:], Reason: reason}}})
	return a.State, index, err
}

// Retry runs the failed and canceled steps of an ended job again.
func (e *Engine) Retry(ctx context.Context, job fsm.JobID) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_RetryJob{
		RetryJob: &fsmpb.RetryJob{Job: job[:]}}})
	return a.State, index, err
}

// RetryNow ends the backoff of a job's tasks in RETRY, and returns how many there were.
func (e *Engine) RetryNow(ctx context.Context, id fsm.JobID) (tasks uint32, index uint64, err error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: id[:], Retries: true}}})
	return a.Count, index, err
}

// Start begins a job that waits for its start time now, or at another time (fsmpb.StartJob).
func (e *Engine) Start(ctx context.Context, c *fsmpb.StartJob) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: c}})
	return a.State, index, err
}

// Pause pauses a job, or lets it go on (fsmpb.PauseJob).
func (e *Engine) Pause(ctx context.Context, c *fsmpb.PauseJob) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: c}})
	return a.State, index, err
}

// SetMap changes how a map goes on (fsmpb.SetMap).
func (e *Engine) SetMap(ctx context.Context, c *fsmpb.SetMap) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetMap{SetMap: c}})
	return a.State, index, err
}

// Bind binds jobs to a version of their tasks (fsmpb.BindJob), and returns an answer for each.
func (e *Engine) Bind(ctx context.Context, jobs []fsm.JobID, version string) ([]fsm.Answer, uint64, error) {
	cmds := []*fsmpb.Command{{Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}}, By: deedOf(ctx)}} // one deed, however many jobs
	for _, id := range jobs {
		cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_BindJob{BindJob: &fsmpb.BindJob{Job: id[:], Version: version}}})
	}
	r, err := e.do(ctx, bulk, cmds...)
	if err != nil {
		return nil, 0, err
	}
	return r.answers[1:], r.index, nil
}

// ChangeInput gives a job, or a task of it that waits, another input (fsmpb.ChangeInput).
func (e *Engine) ChangeInput(ctx context.Context, c *fsmpb.ChangeInput) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_ChangeInput{ChangeInput: c}})
	return a.State, index, err
}

// Purge removes an ended job with its results and blobs.
func (e *Engine) Purge(ctx context.Context, job fsm.JobID) (index uint64, err error) {
	_, index, err = e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PurgeJob{
		PurgeJob: &fsmpb.PurgeJob{Job: job[:]}}})
	return index, err
}

// FinishUpgrade raises the cluster's version to the newest that this program knows. Every replica must know it.
func (e *Engine) FinishUpgrade(ctx context.Context) (index uint64, err error) {
	return e.operate(ctx, fsm.FinishUpgrade(fsm.Version))
}

// HashState makes every replica compute the hash of its state at the index that is returned.
func (e *Engine) HashState(ctx context.Context) (index uint64, err error) {
	_, index, err = e.one(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_HashState{HashState: &fsmpb.HashState{}}})
	return index, err
}
