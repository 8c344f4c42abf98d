package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// RetryEffects is what a retry or a rewind does that its list of steps does not show. All warnings
// and all advice about retries come from here, so that they agree.
type RetryEffects struct {
	Warnings []string
	Signals  []string // those that return to their buffers, and are received again
	// UnsafeRewind is set for a rewind that may repeat or forget an effect, or drop a compensation.
	// Nothing suggests such a rewind.
	UnsafeRewind bool
}

const (
	// effectsBudget limits the records that a walk reads below the jobs that it starts from. A job
	// counts as effectsJobCost of them.
	effectsBudget  = 50_000
	effectsJobCost = 5
	// maxEffectsNamed and maxSignalsNamed limit the items of a list. The others are counted.
	maxEffectsNamed = 5
	maxSignalsNamed = 100
)

// RetryEffects examines the retry of an existing job. If from is not "", it names a journal entry.
func (v View) RetryEffects(id record.JobID, from string) (effects RetryEffects, err error) {
	defer record.Catch(&err)
	var cut *fsmpb.JournalCut
	if from != "" {
		if cut, err = v.JournalCut(id, from); err != nil {
			return effects, err
		}
	}
	return v.walkRetry(id, cut).effects(), nil
}

// RepairEffects is RetryEffects for a repair that would be accepted. The steps on which it has the
// operator's word are not repeated.
func (v View) RepairEffects(id record.JobID, repair job.Repair) (effects RetryEffects, err error) {
	defer record.Catch(&err)
	w := v.newWalk(id)
	w.changesInput = len(repair.Input) > 0
	w.trustsOperator = len(repair.NoEffect) > 0 && w.changesInput
	if len(repair.NoEffect) > 0 {
		w.repair = v.tryRepair(id, repair)
	}
	return w.start(nil).effects(), nil
}

// RetryNeedsReview reports whether a plain retry of some jobs of one workflow has a warning, or may
// have one. more says that there are further such jobs.
func (v View) RetryNeedsReview(ids []record.JobID, more bool) (needs bool, err error) {
	defer record.Catch(&err)
	left := effectsBudget
	for _, id := range ids {
		w := v.walkLaterRetry(id, nil)
		left -= effectsBudget - w.left
		othersMayDiffer := more && w.varies
		childrenMayChange := w.anticipates && w.hasChildren
		if len(w.effects().Warnings) > 0 || othersMayDiffer || childrenMayChange || left < 0 {
			return true, nil
		}
	}
	return false, nil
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

// effectsWalk follows a retry through the jobs that it resumes or replaces.
type effectsWalk struct {
	v       View
	family  manage.Ancestry
	unnoted *uncertaineffect.Inference
	asked   record.JobID
	cuts    map[record.TaskRef]uint64 // the entries that a rewind keeps, by function
	visited map[record.JobID]bool
	left    int  // of effectsBudget
	partial bool // the budget has not sufficed
	varies  bool // a step that runs again is a function, has child jobs or runs at most once
	// anticipates is set to judge the job as if its compensation had finished. That does not extend
	// to children whose compensation has not begun, so hasChildren says whether the walk has met
	// a child.
	anticipates, hasChildren bool
	// trustsOperator is set for a repair, which is rejected unless its uncertain steps are ruled out.
	trustsOperator bool
	changesInput   bool
	repair         *manage.RepairPlan // nil for a plain retry

	repeats, forgets, drops, loops, signals namedList
	atMostOnce                              namedList // such steps that may have had an effect
	forked                                  namedList // warnings about jobs that have forks
	blocked                                 namedList // warnings about children that await their compensation
	failsAgain                              namedList // warnings about values that are rejected again
	keyWarnings                             []string
}

// walkRetry examines a retry, whether or not it would be accepted now. cut may be nil.
func (v View) walkRetry(id record.JobID, cut *fsmpb.JournalCut) *effectsWalk {
	return v.newWalk(id).start(cut)
}

func (v View) newWalk(id record.JobID) *effectsWalk {
	return &effectsWalk{
		v: v, family: v.Ancestry(), unnoted: v.inference(), asked: id, left: effectsBudget,
		cuts: map[record.TaskRef]uint64{}, visited: map[record.JobID]bool{},
	}
}

func (w *effectsWalk) start(cut *fsmpb.JournalCut) *effectsWalk {
	j := w.family.Job(w.asked)
	for _, member := range manage.Lineage(w.family, j) {
		w.noteForks(member)
	}
	switch {
	case j == nil:
	case cut != nil:
		w.rewind(j, cut)
	case j.State.Ended():
		w.retry(j)
	}
	return w
}

func (w *effectsWalk) effects() RetryEffects {
	e := RetryEffects{Signals: w.signals.all()}
	switch harm := w.harm(); {
	case harm == "":
	case len(w.cuts) > 0:
		e.UnsafeRewind = true
		e.Warnings = []string{"this rewind " + harm}
	default:
		e.Warnings = []string{"this retry " + harm}
	}
	e.Warnings = slices.Concat(e.Warnings, w.forked.items, w.keyWarnings, w.blocked.items, w.failsAgain.items)
	return e
}

// harm returns the predicate of a sentence about the effects that are repeated or left, or "".
func (w *effectsWalk) harm() string {
	var parts []string
	if list := w.repeats.String(); list != "" {
		parts = append(parts, "repeats, under new idempotency keys, "+list)
	}
	if list := w.atMostOnce.String(); list != "" {
		parts = append(parts, atMostOnceHarm+list)
	}
	if list := w.forgets.String(); list != "" {
		parts = append(parts, "removes steps whose effects stay, so the job may repeat an effect "+
			"or report one that never happened: "+list)
	}
	if list := w.drops.String(); list != "" {
		parts = append(parts, "drops, without running it, "+list)
	}
	if list := w.loops.String(); list != "" {
		parts = append(parts, "restarts loops whose earlier runs were not compensated, and repeats those: "+list)
	}
	if w.partial {
		parts = append(parts, "reaches too many child jobs to check them all for repeated effects")
	}
	return strings.Join(parts, "; it also ")
}

// of returns the words that place something in a job other than the one that was asked about.
func (w *effectsWalk) of(j *job.Job) string {
	if j.ID == w.asked {
		return ""
	}
	return " of job " + j.ID.String()
}

// retry examines an ended job that runs again under its ID.
func (w *effectsWalk) retry(j *job.Job) {
	if w.visited[j.ID] {
		return
	}
	w.visited[j.ID] = true
	w.noteForks(j)
	w.keyWarnings = append(w.keyWarnings, w.v.keyWarnings(j)...)
	g := j.Plan.Graph
	actions := g.Rerun(w.historyAtRetry(j))
	w.rejectsSameValue(j, actions)
	w.repeatsUncertain(j, func(step string) bool {
		i, ok := g.Lookup(step)
		for _, function := range g.FunctionSteps() {
			if !ok && strings.HasPrefix(step, g.Step(function).Name+"/") { // one of its steps
				i, ok = function, true
			}
		}
		return ok && actions[i].Runs() && actions[i] != dag.RerunResume
	})
	for n, action := range actions {
		i := uint32(n)
		switch s := &g.Steps[i]; {
		case !action.Runs():
		case s.Function():
			w.varies = true
			w.function(j, i, action)
		case s.Kind == dag.StepCompensate:
			w.stuckChildren(j, i)
		case s.Child():
			w.varies = true
			w.children(j, i, action)
		case s.Kind == dag.StepSignal && action != dag.RerunResume && signals.Returns(w.v.Disk, j, i):
			w.signals.add(maxSignalsNamed, fmt.Sprintf("%s (step %s%s)", s.Task, s.Name, w.of(j)))
		case action == dag.RerunReset:
			w.repeatsTasks(j, i)
		case action == dag.RerunResume || s.Finally:
			w.restartsAtMostOnce(j, i)
		}
	}
}

// repeatsTasks notes a step that starts clean, if it has tasks that succeeded and has no compensation.
func (w *effectsWalk) repeatsTasks(j *job.Job, i uint32) {
	s := j.Plan.Steps[i].Step
	if s.Finally {
		w.restartsAtMostOnce(j, i)
	}
	if !irreversible(*s) {
		return
	}
	done := j.Steps[i].State == record.TaskSuccess
	if group := w.v.Disk.Get(record.KeyGroup(j.ID, i)); group != nil {
		done = job.DecodeGroup(group).Ok > 0
	}
	step := &j.Steps[i]
	mayHaveActed := s.Single() && step.Fence != (record.Fence{}) && !step.OnlyRejected()
	if done {
		w.repeats.add(maxEffectsNamed, "step "+s.Name+w.of(j)+" (succeeded, has no compensation)")
	} else if mayHaveActed && !w.trustsOperator && w.v.State.Version >= meta.VersionRepair {
		w.repeats.add(maxEffectsNamed, "step "+s.Name+w.of(j)+" (may have had an effect, has no compensation)")
	} else {
		w.restartsAtMostOnce(j, i)
	}
}

// irreversible reports whether a step runs tasks whose effects stay. A finally step is meant to repeat.
func irreversible(s dag.Step) bool {
	return (s.Kind == dag.StepTask || s.Kind == dag.StepMap) && s.Undo == nil && !s.Finally
}

// keyWarnings has a warning if another job has taken the idempotency key of j.
func (v View) keyWarnings(j *job.Job) []string {
	other, taken := submit.KeyTakenBy(v.Disk, j)
	if !taken {
		return nil
	}
	return []string{fmt.Sprintf("job %s runs without its idempotency key %q, which job %s has now: "+
		"check that they do not do the same work", j.ID, j.Key, other)}
}

// repeatsUncertain notes the job's own tasks that are listed as not compensated, and get a new key.
func (w *effectsWalk) repeatsUncertain(j *job.Job, getsNewKey func(step string) bool) {
	tasks := append(uncertaineffect.List(w.v.Disk, j, j.Plan.Graph), w.unnoted.OfJob(j)...)
	for _, task := range tasks {
		w.left--
		if task.Job == j.ID && getsNewKey(task.Step) && !w.trustsOperator {
			w.repeats.add(maxEffectsNamed, "step "+task.Step+w.of(j)+" (not compensated, may have had an effect)")
		}
	}
}

// children examines a step of a graph that has child jobs, and runs again.
func (w *effectsWalk) children(j *job.Job, i uint32, action dag.RerunAction) {
	if action != dag.RerunResume {
		w.replaceChildren(j, i, false)
		return
	}
	w.eachChild(j, i, false, func(at record.TaskRef, link []byte, c *job.Job) {
		switch tolerated := len(link) > len(j.ID); {
		case tolerated:
		case c != nil:
			w.noteCompensation(c)
			w.resume(c)
		case w.v.Disk.Get(record.KeyResult(at)) == nil:
			w.repeats.add(maxEffectsNamed, "the deleted child job "+record.JobID(link).String())
		}
	})
}

// resume examines a child whose outcome its parent needs.
func (w *effectsWalk) resume(c *job.Job) {
	if c.State.Ended() && (c.State != record.JobSuccess || w.v.reverted(c.ID)) {
		w.retry(c)
	}
}

// reverted reports whether the steps of a job were compensated.
func (v View) reverted(id record.JobID) bool {
	u := job.ReadCompensation(v.Disk, id)
	return u != nil && u.State == job.CompensationDone && (u.Reverted || !u.Marked)
}

func (w *effectsWalk) replaceChildren(j *job.Job, i uint32, accounted bool) {
	w.eachChild(j, i, !accounted, func(_ record.TaskRef, link []byte, c *job.Job) {
		if j.Plan.Steps[i].Opts.Detached {
			w.repeats.add(maxEffectsNamed, "the detached child job "+record.JobID(link).String())
		} else if c != nil {
			w.replace(c, accounted)
		}
	})
}

// replace examines a child in whose place a new job starts from the beginning. accounted says that
// its successful work needs no mention, because a call above it is named or compensated as a whole.
func (w *effectsWalk) replace(c *job.Job, accounted bool) {
	w.noteForks(c)
	w.repeatsUncertain(c, func(string) bool { return true })
	w.restartsLoop(c, job.ReadRunInfo(w.v.Disk, c.ID).Number)
	for i := range uint32(len(c.Steps)) {
		switch s := c.Plan.Steps[i].Step; {
		case s.Function():
			w.replaceFunction(c, i, accounted)
		case s.Child():
			w.replaceChildren(c, i, accounted)
		case !accounted:
			w.repeatsTasks(c, i)
		}
	}
}

func (w *effectsWalk) restartsLoop(j *job.Job, earlierRuns uint64) {
	if earlierRuns > 0 {
		w.loops.add(maxEffectsNamed, fmt.Sprintf("%s (job %s, earlier runs: %d)", j.Plan.Graph.Name, j.ID, earlierRuns))
	}
}

// eachChild calls f for the links of a step to its children. c is nil if the child was deleted.
// replaced says that all of their successful tasks run again.
func (w *effectsWalk) eachChild(j *job.Job, i uint32, replaced bool, f func(record.TaskRef, []byte, *job.Job)) {
	sp := &j.Plan.Steps[i]
	// The children of a list share their graph, so one stands for all if that graph can repeat
	// nothing. Only their uncertain tasks differ, and the parent lists those.
	alike := sp.Step.Kind == dag.StepJobs && !sp.Opts.Detached && w.allCertain(j)
	prefix := record.KeyChild(j.Ref(i))
	w.v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, link []byte) bool {
		at := record.ParseChild(k)
		c := w.child(at, record.JobID(link))
		if w.partial {
			return false
		}
		f(at, link, c)
		if !alike || c == nil || !onlyTasks(c.Plan.Graph) || hasAtMostOnce(c) {
			return true
		}
		g := c.Plan.Graph
		return (replaced || g.Undoable()) && slices.ContainsFunc(g.Steps, irreversible)
	})
}

// allCertain reports whether a job lists no task as not compensated.
func (w *effectsWalk) allCertain(j *job.Job) bool {
	return len(uncertaineffect.List(w.v.Disk, j, j.Plan.Graph)) == 0 && len(w.unnoted.OfFamily(j)) == 0
}

func onlyTasks(g *dag.Graph) bool {
	return g.Again == nil && !g.Parental() && !g.Listens() && len(g.FunctionSteps()) == 0
}

// child loads the child of a step, item or call. It returns nil if that is gone or over budget.
func (w *effectsWalk) child(at record.TaskRef, id record.JobID) *job.Job {
	w.hasChildren = true
	w.left -= effectsJobCost
	if w.left < 0 {
		w.partial = true
		return nil
	}
	c := w.family.Job(id)
	if c == nil {
		return nil
	}
	w.left -= len(c.Steps)
	if place, _ := c.PlaceInParent(); place != at { // the ID was reused, or a fork has copied the call
		return nil
	}
	return c
}
