package txn

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
)

// Failure is a panic that was caught.
type Failure struct {
	Op    operation
	Value any
	Stack string
}

// Recovery holds the remedies of one entry, in the order in which they were found.
type Recovery struct {
	Actions   []*RecoveryAction
	MaxGrants int // valid if limited
	Limited   bool
}

type RecoveryAction struct {
	Site
	Cause         *Failure
	Operation     string             // the operation, as incidents name it
	Subject       record.JobID       // the job that it is about; zero if there is none
	FindsSuspects bool               // it must not be lost, so the jobs that it touches are suspects
	Place         dispatch.LanePlace // PhaseGrant

	// What the next run does.

	Jobs  []record.JobID // are quarantined first
	Omit  []string       // parts that their quarantines leave out
	Skip  bool           // the operation is left out
	Pause bool           // the queue is paused

	// The state of the search.

	Suspects  []record.JobID // newest first
	Together  bool
	BadPart   string // the part of a quarantine that has panicked last
	Exhausted bool   // no job is quarantined any more
}

// Find returns the remedy of an operation, or nil. It may be called on a nil recovery.
func (r *Recovery) Find(s Site) *RecoveryAction {
	if r == nil {
		return nil
	}
	for _, one := range r.Actions {
		if one.Site == s {
			return one
		}
	}
	return nil
}

// StopsGrants reports whether the entry has given as many leases as it may.
func (r *Recovery) StopsGrants(granted int) bool {
	return r != nil && r.Limited && granted >= r.MaxGrants
}

// Notifies reports whether a feature is told that j has ended. It always is, unless j is being
// quarantined and the feature has panicked in an earlier run. Users see the name.
func (t *Tx) Notifies(j *job.Job, feature string) bool {
	return t.Op.Quarantining != j || t.BeginQuarantinePart(j.ID, feature)
}

// BeginQuarantinePart begins a part of the quarantine of a job, and reports whether it is not omitted.
func (t *Tx) BeginQuarantinePart(id record.JobID, part string) bool {
	t.Op.Part, t.Op.LastJob = part, id
	if slices.Contains(t.Recovery.Find(t.Op.Site).Omit, part) {
		return false
	}
	if t.M.Opts.AfterOperation != nil {
		t.AfterOperation("quarantine: "+part, id)
	}
	return true
}
