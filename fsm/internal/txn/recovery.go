package txn

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Failure is a recovered panic, with the operation in which it occurred.
type Failure struct {
	Op    operation
	Value any
	Stack string
}

// Recovery is the plan for applying an entry again after it has panicked. It has one action for
// each operation that panicked, in the order of discovery.
type Recovery struct {
	Actions   []*RecoveryAction
	MaxGrants int // the most leases that the entry may grant, if Limited is set
	Limited   bool
}

// RecoveryAction says how to get an entry past one operation that panics. quarantine.Escalate makes
// it more drastic after each further panic.
type RecoveryAction struct {
	Site
	Cause         *Failure
	Operation     string                // the operation's name, as in Incident
	Subject       record.JobID          // the job that the operation concerns, or zero
	FindsSuspects bool                  // the operation should not be skipped, so blame the jobs it touches
	Place         dispatch.LanePosition // the task's lane position in PhaseGrant; only the queue in PhaseChoose

	// What to do when the entry is applied again.

	Jobs  []record.JobID // quarantine these jobs first
	Omit  []string       // skip these parts of their quarantines
	Skip  bool           // skip the operation
	Pause bool           // pause the queue

	// The state of the search for an action that works.

	Suspects   []record.JobID // jobs that may cause the panic, newest first
	Together   bool           // quarantine all suspects, not only the newest
	FailedPart string         // the part of a quarantine that panicked last
	Exhausted  bool           // quarantining did not help, and is not tried again
}

// Find returns the action for an operation, or nil. r may be nil.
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

// StopsGrants reports whether an entry that has granted this many leases must grant no more. r may
// be nil.
func (r *Recovery) StopsGrants(granted int) bool {
	return r != nil && r.Limited && granted >= r.MaxGrants
}

// Notifies reports whether a feature should be told that j has ended. That is always so, unless j
// is being quarantined and the feature panicked in an earlier try. The feature's name is visible to
// users.
func (t *Tx) Notifies(j *job.Job, feature string) bool {
	return t.Op.Quarantining != j || t.BeginQuarantinePart(j.ID, feature)
}

// BeginQuarantinePart starts a part of a job's quarantine. It returns false if the recovery action
// omits that part.
func (t *Tx) BeginQuarantinePart(id record.JobID, part string) bool {
	t.Op.Part, t.Op.LastJob = part, id
	if slices.Contains(t.Recovery.Find(t.Op.Site).Omit, part) {
		return false
	}
	if t.Env.Opts.AfterOperation != nil {
		t.AfterOperation("quarantine: "+part, id)
	}
	return true
}
