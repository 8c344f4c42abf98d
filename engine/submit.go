package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Submit creates jobs, each atomically, and returns their answers in order, with the index of the
// last entry that held one. The jobs may be spread over several entries. If the queue is full, it
// returns ErrOverloaded at once. Submitting the same IDs again is safe.
func (e *Engine) Submit(ctx context.Context, jobs []*fsmpb.SubmitJob) ([]fsm.Answer, uint64, error) {
	answers, changes := e.refusals(jobs)
	admitted, err := e.admitted(jobs, answers)
	if err != nil {
		return nil, 0, err
	}
	if len(admitted) == 0 {
		index, _ := e.cfg.Machine.Applied()
		return answers, index, nil
	}
	r, err := e.execute(ctx, bulk, submissions(admitted)...)
	if err != nil {
		return nil, 0, err
	}
	e.admission.learn(admitted, r.answers, changes, e.mono())
	if answers == nil {
		return r.answers, r.index, nil
	}
	next := 0
	for i := range answers {
		if answers[i].Refusal == nil {
			answers[i] = r.answers[next]
			next++
		}
	}
	return answers, r.index, nil
}

// Refuses returns why new jobs are rejected now, or nil if they are accepted; see Config.Intake.
func (e *Engine) Refuses() *fsm.Refusal { return e.cfg.Intake() }

// refusals returns, by position, the rejections of jobs that need not go into the log. answers is
// nil if there are none. changes must be passed to admission.learn.
func (e *Engine) refusals(jobs []*fsmpb.SubmitJob) (answers []fsm.Answer, changes uint64) {
	r := e.Refuses()
	if r == nil {
		return e.admission.refusals(jobs, e.mono())
	}
	answers = make([]fsm.Answer, len(jobs))
	for i := range answers {
		answers[i].Refusal = r
	}
	return answers, 0
}

// admitted returns the jobs that may go into the log. It clears the rejection of a job that was
// submitted before, because the state machine reports it as existing and does not count it again.
func (e *Engine) admitted(jobs []*fsmpb.SubmitJob, answers []fsm.Answer) (admitted []*fsmpb.SubmitJob, err error) {
	if answers == nil {
		return jobs, nil
	}
	before, err := e.cfg.Machine.Submitted(jobs)
	if err != nil {
		return nil, err
	}
	for i, j := range jobs {
		if before[i] {
			answers[i].Refusal = nil
		}
		if answers[i].Refusal == nil {
			admitted = append(admitted, j)
		}
	}
	return admitted, nil
}

func submissions(jobs []*fsmpb.SubmitJob) []*fsmpb.Command {
	type wrapped struct {
		cmd  fsmpb.Command
		kind fsmpb.Command_SubmitJob
	}
	slab := make([]wrapped, len(jobs)) // one allocation for all wrappers
	cmds := make([]*fsmpb.Command, len(jobs))
	for i, j := range jobs {
		w := &slab[i]
		w.kind.SubmitJob = j
		w.cmd.Kind = &w.kind
		cmds[i] = &w.cmd
	}
	return cmds
}

// PutChunk uploads a chunk of a blob. It queues with the submissions.
func (e *Engine) PutChunk(ctx context.Context, c *fsmpb.PutChunk) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, bulk, &fsmpb.Command{Kind: &fsmpb.Command_PutChunk{PutChunk: c}})
	return index, err
}
