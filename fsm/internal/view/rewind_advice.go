package view

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// rewindHarm names the effects that a rewind to entry n would ask about, or returns "".
func (v View) rewindHarm(j *job.Job, step uint32, n uint64) string {
	ref := j.Ref(step)
	h := job.ReadJournal(v.Disk, ref)
	cut := &fsmpb.JournalCut{
		Step:    v.StoredGraph(j.Graph).Steps[step].Name,
		Journal: h.ID,
		Entry:   v.startOf(ref, h, min(max(n, 1), h.Count+1)),
	}
	return v.retryEffects(j.ID, cut, nil, nil).Questions.String()
}

// rewindAdvice returns the end of the explanation of a hold.
func (x *explainer) rewindAdvice() string {
	h := job.ReadJournal(x.v.Disk, x.j.Ref(x.step))
	hold := h.Hold
	nothingToCut := hold.Entry <= min(h.Run, 1) || (hold.Entry > h.Count && h.BegunStep() == nil)
	hasAdvice := strings.Contains(hold.Reason, wording.RewindCommand)
	noRewindHelps := nothingToCut && !hasAdvice
	if noRewindHelps || x.v.State.Version < meta.VersionRewind {
		return ""
	}
	if strings.Contains(hold.Reason, wording.OtherInput) && x.v.acceptsInputs(h, h.Count+1) {
		return ". If the change is intended, keep the old value for older jobs with durable.Changed. If " +
			"each recorded call still stands for the same work, you can instead accept their inputs with " +
			x.command("retry", x.j.ID, "--from", fmt.Sprintf("%s:%d", x.sp.Step.Name, h.Count+1))
	}
	command := x.command("retry", x.j.ID, "--from", fmt.Sprintf("%s:%d", x.sp.Step.Name, hold.Entry))
	if harm := x.v.rewindHarm(x.j, x.step, hold.Entry); harm != "" {
		return ". Deploy compatible code. " + x.cancelAdvice(h) + ". A rewind with " + command +
			" needs an answer for " + harm
	}
	if hasAdvice {
		return ""
	}
	return ". If no such code will come, rewind it with " + command
}

// compensatedEntries returns the entries for which a function has registered a compensation. One that names
// no entry was registered ahead of the next.
func (v View) compensatedEntries(ref record.TaskRef, h *job.Journal) map[uint64]bool {
	covered := map[uint64]bool{}
	for n := uint64(1); n <= h.Count; n++ {
		if e := job.ReadEntry(v.Disk, ref, n); e.Kind == job.EntryCompensation && !e.Copied {
			covered[cmp.Or(e.Undoes, n+1)] = true
		}
	}
	return covered
}

// cancelAdvice suggests canceling a held function, and says what that costs.
func (x *explainer) cancelAdvice(h *job.Journal) string {
	ref := x.j.Ref(x.step)
	covered := x.v.compensatedEntries(ref, h)
	var stays namedList
	for n := uint64(1); n <= h.Count; n++ {
		e := job.ReadEntry(x.v.Disk, ref, n)
		acts := e.Kind == job.EntryStep || e.Kind == job.EntryCall
		if acts && e.Succeeded() && !e.Undoable && !covered[n] {
			stays.add(maxEffectsNamed, fmt.Sprintf("%s %s (entry %d)", e.Kind, job.EntryLabel(e.Name, e.Occurrence), n))
		}
	}
	text := "Failing that, cancel the job, which runs its compensations"
	if list := stays.String(); list != "" {
		text += "; it has none for " + list
	}
	if parent := manage.Above(x.v.Ancestry(), x.j); parent != nil {
		text += ". That also fails job " + parent.ID.String() + ", unless it handles the error"
	}
	if x.j.InputChanged && x.v.State.Version >= meta.VersionKeepEffects {
		text += ". If a corrected input is the cause, cancel it with --no-compensation instead, and retry it with " +
			"another input"
	}
	return text
}

// replayAdvice returns the note for a failed job whose plain retry would replay the error of entry n.
func (v View) replayAdvice(j *job.Job, n uint64) string {
	ref := j.FailedAt
	e := job.ReadEntry(v.Disk, ref, n)
	note := fmt.Sprintf("a plain retry only replays the recorded error of %s %s",
		e.Kind, job.EntryLabel(e.Name, e.Occurrence))
	from := fmt.Sprint(n)
	if g := v.StoredGraph(j.Graph); len(g.FunctionSteps()) > 1 {
		from = g.Steps[ref.Step].Name + ":" + from
	}
	verb := "retry"
	if e.Kind == job.EntryReply && (v.State.Version < meta.VersionMessages || !e.Rejected()) {
		verb = "fork" // under the same key, the request would have the same outcome
	}
	return note + ": to run it again, use " + jobCommand(j.Namespace, verb, j.ID, "--from", from)
}
