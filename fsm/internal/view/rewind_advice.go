package view

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// An operator runs the command that an explanation gives. So a text has the command of a rewind
// only if rewindHarm finds nothing.

// rewindAnyway ends the advice against a rewind. The cluster cannot tell an alert from a payment,
// but the operator can.
func rewindAnyway(j *job.Job, n uint64) string {
	return fmt.Sprintf("If you know that this is harmless, you can still rewind job %s to entry %d: "+
		"see `fanfold job retry --help`", j.ID, n)
}

// rewindHarm says what a rewind to entry n would repeat, forget or drop, or returns "".
func (v View) rewindHarm(j *job.Job, step uint32, n uint64) string {
	ref := j.Ref(step)
	h := job.ReadJournal(v.Disk, ref)
	cut := &fsmpb.JournalCut{
		Step:    v.StoredGraph(j.Graph).Steps[step].Name,
		Journal: h.ID,
		Entry:   v.startOf(ref, h, min(max(n, 1), h.Count+1)),
	}
	return v.walkRetry(j.ID, cut).harm()
}

// holdReason returns the reason of a hold. A worker may have ended it with a clause that suggests a
// rewind, which is left out if that is unsafe.
func (v View) holdReason(j *job.Job, step uint32, hold *job.Hold) string {
	before, _, suggests := strings.Cut(hold.Reason, wording.RewindCommand)
	if !suggests || v.rewindHarm(j, step, hold.Entry) == "" {
		return hold.Reason
	}
	if clause := strings.LastIndex(before, ": "); clause >= 0 {
		return before[:clause]
	}
	return before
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
		return fmt.Sprintf(". If the change is intended, keep the old value for older jobs with durable.Changed. If "+
			"each recorded call still stands for the same work, you can instead accept their inputs with "+
			"`fanfold job retry %s --from %s:%d`", x.j.ID, x.sp.Step.Name, h.Count+1)
	}
	if harm := x.v.rewindHarm(x.j, x.step, hold.Entry); harm != "" {
		return ". A rewind is not advised: it " + harm + ". Deploy compatible code. " + x.cancelAdvice(h) +
			". " + rewindAnyway(x.j, hold.Entry)
	}
	if hasAdvice {
		return ""
	}
	return fmt.Sprintf(". If no such code will come, rewind it with `fanfold job retry %s --from %s:%d`, "+
		"first with --dry-run. Do not rewind if the code has renamed or replaced a step with an effect: "+
		"only a step of the same name keeps its idempotency key",
		x.j.ID, x.sp.Step.Name, hold.Entry)
}

// cancelAdvice suggests canceling a held function, and says what that costs.
func (x *explainer) cancelAdvice(h *job.Journal) string {
	all := x.v.journalEntries(x.j.Ref(x.step), h)
	covered := all.covered()
	var stays namedList
	for n := uint64(1); n <= h.Count; n++ {
		e := all[n]
		acts := e.Kind == job.EntryStep || e.Kind == job.EntryCall
		if acts && e.Succeeded() && !e.Undoable && !covered[n] {
			stays.add(maxEffectsNamed, nameEntry(e, n, ""))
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
	if harm := v.rewindHarm(j, ref.Step, n); harm != "" {
		return note + ". A rewind is not advised: it " + harm +
			". Deploy compatible code that recovers from the error, or finish the work by hand. " + rewindAnyway(j, n)
	}
	from := fmt.Sprint(n)
	if g := v.StoredGraph(j.Graph); len(g.FunctionSteps()) > 1 {
		from = g.Steps[ref.Step].Name + ":" + from
	}
	verb := "retry"
	if e.Kind == job.EntryReply && (v.State.Version < meta.VersionMessages || !e.Rejected()) {
		verb = "fork" // under the same key, the request would have the same outcome
	}
	return fmt.Sprintf("%s: to run it again, use `fanfold job %s %s --from %s`", note, verb, j.ID, from)
}
