package fsm

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/schedules"
)

type (
	// Incident is an internal error that the state machine has isolated.
	Incident = kernel.Incident
	// Action is what the state machine did about an internal error.
	Action = kernel.Action
)

// CodeInternal is the refusal of a command that ran into an internal error.
const CodeInternal = kernel.CodeInternal

// ErrUnreadableInput means that a job's records do not yield the input of one of its tasks.
var ErrUnreadableInput = kernel.ErrUnreadableInput

// TimerSubject names what a timer that belongs to no job is for.
func (joined) TimerSubject(t *kernel.Tx, d record.Duty, ref record.TaskRef) string {
	switch d {
	case record.DutyTick, record.DutyRelease:
		return schedules.In(t).Describe(schedules.ScheduleID(ref.Job))
	case record.DutyNamespace:
		return namespaces.In(t).Describe(ref.Shard)
	case record.DutyBatch:
		return "batch " + ref.Job.String()
	case record.DutyRedrive:
		return "redrive " + ref.Job.String()
	case record.DutyRetain, record.DutyPurgeQueue:
		if queues := t.M.AllQueues(); ref.Step > 0 && int(ref.Step) < len(queues) {
			return queues[ref.Step].Describe()
		}
	}
	return fmt.Sprintf("timer of kind %d for %s", d, ref)
}

// Recount recomputes the job counters that features keep.
func (joined) Recount(t *kernel.Tx) { schedules.In(t).Recount() }

// Upgraded repairs what bugs of the versions before have left behind. from is the version that the
// cluster had until now.
func (joined) Upgraded(t *kernel.Tx, from uint32) {
	if from < kernel.VersionNamespaceIDs && t.Since(kernel.VersionNamespaceIDs) {
		namespaces.In(t).ResumeDeletions()
	}
	if from < kernel.VersionFamily && t.Since(kernel.VersionFamily) {
		children.In(t).StartRecount()
	}
	if from < kernel.VersionEndOnce && t.Since(kernel.VersionEndOnce) && (t.CountersWrapped() || schedules.In(t).Miscounted()) {
		t.Repair()
	}
}
