package view

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/submit"
)

// RetryEffects is what a retry or a rewind does that its list of steps does not show.
type RetryEffects struct {
	Questions manage.Questions
	Refusal   *refusal.Refusal // for the questions; nil if there are none
	Warnings  []string
	Signals   []string // those that return to their buffers, and are received again
}

const (
	// maxEffectsNamed and maxSignalsNamed limit the items of a list. The others are counted.
	maxEffectsNamed = 5
	maxSignalsNamed = 100
)

// RetryEffects examines the retry of an existing job. If from is not "", it names a journal entry.
func (v View) RetryEffects(id record.JobID, from string, given *fsmpb.Answers) (effects RetryEffects, err error) {
	defer record.Catch(&err)
	var cut *fsmpb.JournalCut
	if from != "" {
		if cut, err = v.JournalCut(id, from); err != nil {
			return effects, err
		}
	}
	return v.retryEffects(id, cut, nil, given), nil
}

// RepairEffects is RetryEffects for a repair that its plan accepts.
func (v View) RepairEffects(id record.JobID, repair job.Repair) (effects RetryEffects, err error) {
	defer record.Catch(&err)
	return v.retryEffects(id, nil, &repair, repair.AllAnswers()), nil
}

// retryEffects is empty for a retry that is refused whatever the answers. cut and repair may be nil.
func (v View) retryEffects(
	id record.JobID, cut *fsmpb.JournalCut, repair *job.Repair, given *fsmpb.Answers,
) RetryEffects {
	family := v.records()
	j := family.Job(id)
	if j == nil || (cut == nil && j.MayRetry() != nil) {
		return RetryEffects{}
	}
	root := j
	var rewind *manage.Rewind
	var plan *manage.RepairPlan
	var r *refusal.Refusal
	if cut != nil {
		if rewind, r = manage.PlanRewind(family, j, cut); r == nil {
			root = cmp.Or(rewind.Root, j)
		}
	} else if repair != nil && family.Since(meta.VersionRepair) {
		root, _ = manage.RepairRoot(family, j, *repair)
		plan, r = manage.PlanRepair(family, j, *repair)
	}
	if r != nil || (root.State.Ended() && v.MayRetry(root.ID) != nil) {
		return RetryEffects{}
	}
	repeats := manage.FindRepeats(family, root, rewind, plan, given)
	w := &effectsWalk{v: v, family: family, asked: id, changesInput: repair != nil && len(repair.Input) > 0}
	for _, rerun := range repeats.Reruns {
		w.examine(rerun)
	}
	return RetryEffects{
		Questions: repeats.Questions, Refusal: repeats.Refusal(manage.ActionOf(rewind), root),
		Warnings: slices.Compact(slices.Concat(w.warnings.items, w.failsAgain.items)), Signals: w.signals.all(),
	}
}

// namedList is a list that names only its first items.
type namedList struct {
	items []string
	more  int
}

func (l *namedList) add(limit int, item string) {
	if len(l.items) < limit {
		l.items = append(l.items, item)
	} else {
		l.more++
	}
}

func (l namedList) all() []string {
	if l.more == 0 {
		return l.items
	}
	return append(slices.Clip(l.items), fmt.Sprintf("and %d more", l.more))
}

func (l namedList) String() string { return strings.Join(l.all(), ", ") }

// effectsWalk describes the jobs that a retry runs again.
type effectsWalk struct {
	v            View
	family       manage.Ancestry
	asked        record.JobID
	changesInput bool

	warnings, signals namedList
	failsAgain        namedList // warnings about values that are rejected again
}

// of returns the words that place something in a job other than the one that was asked about.
func (w *effectsWalk) of(j *job.Job) string {
	if j.ID == w.asked {
		return ""
	}
	return " of job " + j.ID.String()
}

func (w *effectsWalk) examine(rerun manage.Rerun) {
	j := rerun.Job
	for _, i := range slices.Sorted(maps.Keys(rerun.Keeps)) {
		w.signalsOfFunction(j, i, rerun.Keeps[i])
	}
	if rerun.Actions == nil {
		return
	}
	for _, warning := range []string{w.v.originalWarning(j), w.v.keyWarning(j), w.blockedWarning(j)} {
		if warning != "" {
			w.warnings.add(maxEffectsNamed, warning)
		}
	}
	w.rejectsSameValue(j, rerun.Actions)
	for i, action := range rerun.Actions {
		s := j.Plan.Steps[i].Step
		if s.Kind == dag.StepSignal && action > dag.RerunResume && signals.Returns(w.v.Disk, j, uint32(i)) {
			w.signals.add(maxSignalsNamed, fmt.Sprintf("%s (step %s%s)", s.Task, s.Name, w.of(j)))
		}
	}
}

// signalsOfFunction notes the signals of the entries after the first keep.
func (w *effectsWalk) signalsOfFunction(j *job.Job, i uint32, keep uint64) {
	for n, count := keep+1, job.ReadJournal(w.v.Disk, j.Ref(i)).Count; n <= count; n++ {
		if name := job.ReadEntry(w.v.Disk, j.Ref(i), n).Signal(); name != "" {
			w.signals.add(maxSignalsNamed, fmt.Sprintf("%s (entry %d%s)", name, n, w.of(j)))
		}
	}
}

// keyWarning says if another job has taken the idempotency key of j.
func (v View) keyWarning(j *job.Job) string {
	other, taken := submit.KeyTakenBy(v.Disk, j)
	if !taken {
		return ""
	}
	return fmt.Sprintf("job %s runs without its idempotency key %q, which job %s has now: "+
		"check that they do not do the same work", j.ID, j.Key, other)
}

// blockedWarning is for a detached child that its parent cannot resume yet. The parent of an attached one
// awaits the compensation too, and is rejected itself.
func (w *effectsWalk) blockedWarning(c *job.Job) string {
	r := job.ReadCompensation(w.v.Disk, c.ID).MayRetry(c.ID)
	if r == nil || manage.Above(w.family, c) != nil {
		return ""
	}
	return "this retry cannot resume a child job yet: " + wording.Text(r.Message)
}
