package bulk

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// The leader decides whether a cancellation or a deletion needs force, from its view. A log entry
// could not: it does not know the selection, and a family may be larger than its budget.

// RefuseJob returns why the cancellation or deletion of one job needs force, or nil. It leaves a job
// that cannot be read to the action, which must work for a damaged one. It does the same if
// keepsEffects is set for an attached job, because no force would help there.
func RefuseJob(v *fsm.View, action fsmpb.Bulk_Action, id fsm.JobID, keepsEffects bool) error {
	s := &Selection{Action: action, named: map[fsm.JobID]bool{id: true}, bystanders: map[fsm.JobID]fsm.JobID{}}
	var why string
	_, _ = v.Summarizer().Test(id, func(c fsm.Candidate) bool {
		isMeant := c.State().Ended() == (action == fsmpb.Bulk_DELETE)
		if keepsEffects {
			_, isAttached := c.Above()
			isMeant = isMeant && !isAttached
		}
		if isMeant {
			why = s.needsForce(c)
		}
		return isMeant
	})
	if why == "" {
		return nil
	}
	return &fsm.Refusal{Code: fsm.CodeConflict, Message: why}
}

// propose is choose, but rejects a job for which the operator has yet to give an answer or force.
func (s *Selection) propose(c fsm.Candidate) *fsmpb.BulkJob {
	selected := s.choose(c)
	switch {
	case selected == nil || selected.Rejection != "":
	case !s.reruns():
		selected.Rejection = s.needsForce(c)
	case s.version >= fsm.VersionAnswers && !s.isDryRun: // the entry asks
	case s.version < fsm.VersionAnswers && isBeingCompensated(c):
		// The questions depend on that outcome, which may come before the entry.
		selected.Rejection = fmt.Sprintf("job %s is being compensated: retry it when that has finished", c.ID)
	default:
		// It may quote an error, and a proto string must be valid.
		selected.Rejection = convert.ValidUTF8(c.Unanswered(selected.From, s.answers))
	}
	return selected
}

func isBeingCompensated(c fsm.Candidate) bool {
	by, ok := c.CompensationJob()
	return ok && !by.State().Ended()
}

// needsForce returns why the action on a job is rejected without force, or "".
func (s *Selection) needsForce(c fsm.Candidate) string {
	switch {
	case s.force:
	case s.Action == fsmpb.Bulk_CANCEL && inCompensation(c):
		return fmt.Sprintf("job %s compensates another job, whose effects would stay: add --force to stop it", c.ID)
	case s.Action == fsmpb.Bulk_CANCEL:
		if other := s.bystander(c); !other.IsZero() {
			return fmt.Sprintf("canceling job %s may fail its parent %s, which would compensate job %s: cancel "+
				"the top-level job, or add --force", c.ID, c.ParentID(), other)
		}
	case s.Action == fsmpb.Bulk_DELETE:
		return s.firstInFamily(c, abandonment)
	case s.Action == fsmpb.Bulk_RESUME && s.version < fsm.VersionBreakpoints:
		return s.firstInFamily(c, fsm.Candidate.AtBreakpoint) // the entry would resume the whole family
	}
	return ""
}

// abandonment returns why the deletion of a job would leave effects in place, or "".
func abandonment(c fsm.Candidate) string {
	isStuck := c.Compensates() && c.State() != fsm.JobSuccess
	if !isStuck && !c.OwedCompensation() {
		return ""
	}
	return fmt.Sprintf("deleting job %s would abandon a stuck compensation, whose effects would stay: retry "+
		"the compensation, or add --force", c.ID)
}

// firstInFamily returns the first objection to a job, or to a descendant that the action includes.
func (s *Selection) firstInFamily(c fsm.Candidate, objection func(fsm.Candidate) string) string {
	why := objection(c)
	if why == "" && s.descendants {
		anyChild(c, func(child fsm.Candidate) bool {
			why = s.firstInFamily(child, objection)
			return why != ""
		})
	}
	return why
}

// bystander returns a job outside the selection that is compensated if the cancellation of c fails
// its ancestors, or zero. Whether a parent tolerates the loss can depend on its code, so each may fail.
func (s *Selection) bystander(c fsm.Candidate) fsm.JobID {
	parent, _, waits := c.WaitingParent()
	if !waits || s.selects(parent) {
		return fsm.JobID{}
	}
	other, isKnown := s.bystanders[parent.ID]
	if isKnown {
		return other
	}
	began := time.Now()
	other = s.compensatedWith(parent)
	s.walked += time.Since(began)
	if other.IsZero() {
		other = s.bystander(parent)
	}
	s.bystanders[parent.ID] = other
	return other
}

// compensatedWith returns a job outside the selection that the failure of c compensates, or zero.
func (s *Selection) compensatedWith(c fsm.Candidate) (other fsm.JobID) {
	if !c.Compensable() {
		return other
	}
	if c.HasEffects() {
		return c.ID
	}
	anyChild(c, func(child fsm.Candidate) bool {
		if child.Compensable() && endsWithParent(child) && !s.selects(child) {
			other = s.compensatedWith(child)
		}
		return !other.IsZero()
	})
	return other
}

// endsWithParent reports whether the end of its parent cancels or compensates an attached child.
func endsWithParent(child fsm.Candidate) bool {
	return !child.State().Ended() || (child.State() == fsm.JobSuccess && !child.Committed())
}
