package journal_test

import (
	"fmt"
	"regexp"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

var askedLabel = regexp.MustCompile(`--no-effect (?:'([^']*)'|(\S+))`)

// repair stops a job, and retries it with another input. It vouches for whatever the cluster asks about.
func (h *history) repair(id record.JobID) {
	stop := fsmtest.Cancel(id)
	stop.GetCancelJob().NoCompensation = true
	h.apply(stop)
	retry := fsmtest.Retry(id)
	c := retry.GetRetryJob()
	c.Input = fmt.Append(nil, h.Index)
	c.Step = []string{"", "", "", "f"}[h.r.IntN(4)]
	if r := h.apply(retry).Answers[0].Refusal; r != nil {
		for _, m := range askedLabel.FindAllStringSubmatch(r.Message, -1) {
			c.NoEffect = append(c.NoEffect, m[1]+m[2])
		}
		h.apply(retry)
	}
}

// hiddenEntry returns the entry that a gap hides from an attempt at a position, or nil.
func (h *history) hiddenEntry(a *attempt, number uint64) *job.Entry {
	v := h.M.View()
	defer v.Close()
	if header := job.ReadJournal(v.Disk, a.Task); len(header.Gaps) == 0 || number > header.Count {
		return nil
	}
	return job.ReadEntry(v.Disk, a.Task, number)
}

// cancelIfHeldAtGap returns what a hold advises if a function has run another step at a gap. Nothing
// offers such a function again.
func cancelIfHeldAtGap(v *fsm.View, id record.JobID) []*fsmpb.Command {
	for step := range uint32(2) {
		h := job.ReadJournal(v.Disk, record.TaskRef{Job: id, Step: step})
		if len(h.Gaps) > 0 && h.Hold != nil && h.Hold.InStep {
			return []*fsmpb.Command{fsmtest.Cancel(id)}
		}
	}
	return nil
}
