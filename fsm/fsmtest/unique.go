package fsmtest

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// With sets the options of a submission and returns it.
func With(c *fsmpb.Command, o *fsmpb.JobOptions) *fsmpb.Command {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	record.Must(err)
	c.GetSubmitJob().Options = b
	return c
}

// Unique replaces the options of a submission with a unique key, and returns the submission.
func Unique(c *fsmpb.Command, u *fsmpb.Unique) *fsmpb.Command {
	return With(c, &fsmpb.JobOptions{Unique: u})
}

// State returns the state of the named job, which must exist.
func (h *Harness) State(name string) record.JobState {
	h.T.Helper()
	return h.Job(JobID(name)).State
}

// Answer applies one command and returns its answer.
func (h *Harness) Answer(c *fsmpb.Command) kernel.Answer {
	h.T.Helper()
	return h.Apply(c).Answers[0]
}

// Refused applies c and fails the test unless it is rejected with code.
func (h *Harness) Refused(c *fsmpb.Command, code kernel.Code) {
	h.T.Helper()
	if a := h.Answer(c); a.Refusal == nil || a.Refusal.Code != code {
		h.T.Fatalf("answered %+v, want %s", a, code)
	}
}

// Existing applies a submission and fails the test unless the answer is the existing job of that
// name.
func (h *Harness) Existing(c *fsmpb.Command, job string) {
	h.T.Helper()
	if a := h.Answer(c); !a.Existing || a.Job != JobID(job) {
		h.T.Fatalf("answered %+v, want the existing job %s", a, job)
	}
}

// Created applies a submission and fails the test unless it creates a job.
func (h *Harness) Created(c *fsmpb.Command) *kernel.Result {
	h.T.Helper()
	r := h.Apply(c)
	if a := r.Answers[0]; a.Existing || a.Refusal != nil {
		h.T.Fatalf("answered %+v, want a new job", a)
	}
	return r
}
