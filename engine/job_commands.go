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
// work.
func (e *Engine) JobCommand(ctx context.Context, cmd *fsmpb.Command) (fsm.Answer, uint64, error) {
	if cmd.GetCancelJob() != nil {
		return e.executeOne(ctx, urgent, cmd)
	}
	return e.executeOne(ctx, bulk, cmd)
}

// Cancel cancels a job. After it returns, no task of the job is granted, and workers that run one
// are notified. A finished job keeps its state, which is returned. Cancel takes priority over
// submissions.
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
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{
		Kind: &fsmpb.Command_StartJob{StartJob: &fsmpb.StartJob{Job: id[:], Retries: true}},
	})
	return a.Count, index, err
}

// Start starts a scheduled job now, or changes its start time (fsmpb.StartJob).
func (e *Engine) Start(ctx context.Context, c *fsmpb.StartJob) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: c}})
	return a.State, index, err
}

// Pause pauses or resumes a job (fsmpb.PauseJob).
func (e *Engine) Pause(ctx context.Context, c *fsmpb.PauseJob) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: c}})
	return a.State, index, err
}

// SetMap changes the parallelism or failure tolerance of a map step (fsmpb.SetMap).
func (e *Engine) SetMap(ctx context.Context, c *fsmpb.SetMap) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetMap{SetMap: c}})
	return a.State, index, err
}

// Bind pins jobs to a worker version (fsmpb.BindJob), and returns an answer for each.
func (e *Engine) Bind(ctx context.Context, jobs []fsm.JobID, version string) ([]fsm.Answer, uint64, error) {
	// one audit event for all jobs
	cmds := []*fsmpb.Command{{Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}}, By: auditEventOf(ctx)}}
	for _, id := range jobs {
		cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_BindJob{BindJob: &fsmpb.BindJob{Job: id[:], Version: version}}})
	}
	r, err := e.execute(ctx, bulk, cmds...)
	if err != nil {
		return nil, 0, err
	}
	return r.answers[1:], r.index, nil
}

// ChangeInput replaces the input of a job, or of one of its waiting tasks (fsmpb.ChangeInput).
func (e *Engine) ChangeInput(ctx context.Context, c *fsmpb.ChangeInput) (fsm.JobState, uint64, error) {
	a, index, err := e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_ChangeInput{ChangeInput: c}})
	return a.State, index, err
}

// Purge deletes a finished job with its results and blobs.
func (e *Engine) Purge(ctx context.Context, job fsm.JobID) (index uint64, err error) {
	_, index, err = e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PurgeJob{
		PurgeJob: &fsmpb.PurgeJob{Job: job[:]}}})
	return index, err
}

// StartRedrive starts a bulk operation. existing reports that the ID
// was already in use.
func (e *Engine) StartRedrive(ctx context.Context, c *fsmpb.StartRedrive) (existing bool, index uint64, err error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: c}})
	return a.Existing, index, err
}

// StopRedrive stops a redrive. ended reports that it had already finished. It takes priority over
// submissions.
func (e *Engine) StopRedrive(ctx context.Context, namespace string, id fsm.JobID) (ended bool, index uint64, err error) {
	a, index, err := e.executeOne(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_StopRedrive{
		StopRedrive: &fsmpb.StopRedrive{Id: id[:], Namespace: namespace}}})
	return a.Existing, index, err
}

// Bulks is signaled when a bulk operation has started. It must have only one reader: the goroutine
// that advances them.
func (e *Engine) Bulks() <-chan struct{} { return e.bulks }

// DiscardJob deletes a job from the dead-letter queue.
func (e *Engine) DiscardJob(ctx context.Context, job fsm.JobID, reason string) (index uint64, err error) {
	_, index, err = e.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_DiscardJob{
		DiscardJob: &fsmpb.DiscardJob{Job: job[:], Reason: reason}}})
	return index, err
}

// Signal sends a value to a step that waits for it. job is zero if the signal is buffered for the
// first job that waits.
func (e *Engine) Signal(ctx context.Context, c *fsmpb.SendSignal) (job fsm.JobID, existing bool, index uint64, err error) {
	a, index, err := e.executeNewWork(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: c}})
	return a.Job, a.Existing, index, err
}

// Request is Signal for a signal with Request set. A Waiter from Watch that has the ID in the answer
// is woken when the request gets its outcome.
func (e *Engine) Request(ctx context.Context, c *fsmpb.SendSignal) (a fsm.Answer, index uint64, err error) {
	return e.executeNewWork(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: c}})
}

// CreateLink creates an approval link, with which one person can signal a job once.
func (e *Engine) CreateLink(ctx context.Context, c *fsmpb.CreateLink) (index uint64, err error) {
	_, index, err = e.executeNewWork(ctx, &fsmpb.Command{Kind: &fsmpb.Command_CreateLink{CreateLink: c}})
	return index, err
}

// UseLink sends the answer of an approval link. It is idempotent.
func (e *Engine) UseLink(ctx context.Context, c *fsmpb.UseLink) error {
	_, _, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_UseLink{UseLink: c}})
	return err
}

// CreateBatch creates a batch of jobs. Repeating it with the same ID changes nothing and reports
// existing.
func (e *Engine) CreateBatch(ctx context.Context, c *fsmpb.CreateBatch) (existing bool, index uint64, err error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_CreateBatch{CreateBatch: c}})
	return a.Existing, index, err
}

// CloseBatch stops a batch from accepting jobs that are submitted from outside it.
func (e *Engine) CloseBatch(ctx context.Context, id fsm.BatchID) (fsm.BatchState, uint64, error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_CloseBatch{
		CloseBatch: &fsmpb.CloseBatch{Batch: id[:]}}})
	return a.Batch, index, err
}

// ReopenBatch reverts CloseBatch while the batch has an unfinished job.
func (e *Engine) ReopenBatch(ctx context.Context, id fsm.BatchID) (fsm.BatchState, uint64, error) {
	a, index, err := e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_ReopenBatch{
		ReopenBatch: &fsmpb.ReopenBatch{Batch: id[:]}}})
	return a.Batch, index, err
}

// CancelBatch cancels the unfinished jobs of a batch, over several entries if there are many. It
// takes priority over submissions.
func (e *Engine) CancelBatch(ctx context.Context, id fsm.BatchID, reason string) (fsm.BatchState, uint64, error) {
	a, index, err := e.executeOne(ctx, urgent, &fsmpb.Command{Kind: &fsmpb.Command_CancelBatch{
		CancelBatch: &fsmpb.CancelBatch{Batch: id[:], Reason: reason}}})
	return a.Batch, index, err
}

// PurgeBatch deletes a finished batch, but not its jobs.
func (e *Engine) PurgeBatch(ctx context.Context, id fsm.BatchID) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_PurgeBatch{
		PurgeBatch: &fsmpb.PurgeBatch{Batch: id[:]}}})
	return index, err
}
