package engine

import (
	"context"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Submit spreads a request over entries that are in flight together. If the state machine defers
// the end of one entry, or rejects it for a rate limit, the jobs of the next entry overtake those.
// An ordered request therefore has one entry in flight at a time, and that entry's answers decide
// what follows. The price is that it does not fill the pipeline.

// Submission is one job of SubmitInOrder.
type Submission struct {
	Job    *fsmpb.SubmitJob
	Signal *fsmpb.SendSignal // nil, or a signal whose Start is Job
	Key    int               // equal for the submissions whose order matters
}

// SubmitInOrder is like Submit, but applies the submissions in their order. After one is rejected
// temporarily, the later ones with its key get the same rejection, unless their jobs exist.
func (e *Engine) SubmitInOrder(ctx context.Context, all []Submission) ([]fsm.Answer, uint64, error) {
	s := &orderedSubmit{e: e, all: all, answers: make([]fsm.Answer, len(all)), stoppedAt: map[int]int{}}
	s.index, _ = e.cfg.Machine.Applied()
	left, err := s.admit()
	for window := e.cfg.EntryCommands; len(left) > 0 && err == nil; {
		n := min(window, len(left))
		var again []int
		again, err = s.propose(ctx, left[:n])
		answered := n - len(again)
		left = left[answered:]
		copy(left, again)
		// What an entry leaves is encoded again, so offer little more than it takes.
		window = max(2*answered, window/2, 1)
	}
	if err != nil && s.begun {
		err = fmt.Errorf("%w (some of the jobs were submitted: %v)", ErrOutcomeUnknown, err)
	}
	return s.answers, s.index, err
}

// orderedSubmit is the state of one call of SubmitInOrder. Positions refer to all.
type orderedSubmit struct {
	e         *Engine
	all       []Submission
	answers   []fsm.Answer
	stoppedAt map[int]int // by key, the position of its first temporary rejection
	changes   uint64      // for admission.learn
	index     uint64
	begun     bool // an entry has been applied
}

// admit answers the submissions that need not go into the log, and returns the others.
func (s *orderedSubmit) admit() (left []int, err error) {
	var jobs []*fsmpb.SubmitJob
	var positions []int
	for i, one := range s.all {
		if one.Signal != nil { // it may create no job, so the gates cannot predict its answer
			s.answer(i, fsm.Answer{Refusal: s.e.Refuses()})
			continue
		}
		jobs = append(jobs, one.Job)
		positions = append(positions, i)
	}
	var refused []fsm.Answer
	refused, s.changes = s.e.refusals(jobs)
	if _, err := s.e.admitted(jobs, refused); err != nil {
		return nil, err
	}
	for k, a := range refused {
		s.answer(positions[k], a)
	}
	for i := range s.answers {
		if s.answers[i].Refusal == nil {
			left = append(left, i)
		}
	}
	return left, nil
}

func (s *orderedSubmit) answer(i int, a fsm.Answer) {
	s.answers[i] = a
	if a.Refusal == nil || s.isStopped(i) {
		return
	}
	switch a.Refusal.Code {
	case fsm.CodeOverloaded, fsm.CodeOverBudget, fsm.CodeQueueDraining:
		s.stoppedAt[s.all[i].Key] = i
	}
}

// isStopped reports whether a submission would overtake one that its caller may send again.
func (s *orderedSubmit) isStopped(i int) bool {
	at, found := s.stoppedAt[s.all[i].Key]
	return found && at < i
}

// rejectStopped answers the submissions that must not overtake another, and returns the rest.
func (s *orderedSubmit) rejectStopped(positions []int) (rest []int, err error) {
	if !slices.ContainsFunc(positions, s.isStopped) {
		return positions, nil
	}
	jobs := make([]*fsmpb.SubmitJob, len(positions))
	for k, i := range positions {
		jobs[k] = s.all[i].Job
	}
	exists, err := s.e.cfg.Machine.Submitted(jobs)
	if err != nil {
		return nil, err
	}
	for k, i := range positions {
		changesNothing := exists[k] && s.all[i].Signal == nil
		if s.isStopped(i) && !changesNothing {
			s.answers[i].Refusal = s.answers[s.stoppedAt[s.all[i].Key]].Refusal
		} else {
			rest = append(rest, i)
		}
	}
	return rest, nil
}

// propose offers submissions to one entry, and returns those that it has not answered.
func (s *orderedSubmit) propose(ctx context.Context, positions []int) (again []int, err error) {
	positions, err = s.rejectStopped(positions)
	if len(positions) == 0 {
		return nil, err
	}
	cmds := make([]*fsmpb.Command, len(positions))
	for k, i := range positions {
		cmds[k] = s.all[i].command(ctx)
	}
	r, err := s.e.executeRound(ctx, bulk, cmds, placement{oneEntry: true, resumes: s.begun})
	if err != nil {
		return nil, err
	}
	s.begun = true
	s.index = r.index
	var jobs []*fsmpb.SubmitJob
	var answers []fsm.Answer
	for k, i := range positions {
		if k >= len(r.answers) || r.answers[k].Again {
			again = append(again, i)
			continue
		}
		s.answer(i, r.answers[k])
		if s.all[i].Signal == nil {
			jobs = append(jobs, s.all[i].Job)
			answers = append(answers, r.answers[k])
		}
	}
	s.e.admission.learn(jobs, answers, s.changes, s.e.mono())
	return again, nil
}

func (s Submission) command(ctx context.Context) *fsmpb.Command {
	if s.Signal != nil {
		return &fsmpb.Command{Kind: &fsmpb.Command_SendSignal{SendSignal: s.Signal}, By: auditEventOf(ctx)}
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_SubmitJob{SubmitJob: s.Job}}
}
