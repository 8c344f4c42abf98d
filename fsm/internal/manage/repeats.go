package manage

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A retry or a rewind runs only when its operator has answered for each effect that it could repeat or
// skip. FindRepeats follows it through the family to find those. The log entry, the dry run and all
// advice use that one walk, so they agree.

// Repeats is the outcome of that walk.
type Repeats struct {
	Questions
	Reruns []Rerun // for a dry run

	answers  *fsmpb.Answers
	examined int
	// These concern the job that runs first. Its descendants decide theirs when it resumes them.
	keepsKey map[uint32]bool         // the steps that start clean under their old keys
	carried  map[uint32]*job.Carried // by function
}

// Rerun is a job, or one of its functions, that runs again under its ID.
type Rerun struct {
	Job     *job.Job
	Actions []dag.RerunAction // of the job's steps
	Keeps   map[uint32]uint64 // how many entries the function keeps
}

type repeatsWalk struct {
	effectsReader
	*Repeats
	root    *job.Job
	cuts    map[record.TaskRef]uint64 // the entries that a rewind keeps, by function
	repair  *RepairPlan               // has asked about some steps itself; may be nil
	alone   bool                      // resumed children are left to their own walks
	visited map[record.JobID]bool
}

// FindRepeats examines the retry of root, which is the job that runs first. rewind and repair may be nil.
// It changes nothing.
func FindRepeats(a Records, root *job.Job, rewind *Rewind, repair *RepairPlan, given *fsmpb.Answers) *Repeats {
	w := newRepeatsWalk(a, root, given)
	w.repair = repair
	if rewind != nil && rewind.Cuts[0].Accepts {
		return w.Repeats
	}
	if rewind != nil {
		for _, cut := range rewind.Cuts {
			w.cuts[cut.Job.Ref(cut.Step)] = cut.Keep
		}
	}
	if rewind != nil && !root.State.Ended() {
		w.function(root, rewind.Cuts[0].Step, dag.RerunResume, scope{sameKeys: true})
		return w.finish()
	}
	if parent := attachedParent(a, root); parent != nil {
		w.ask(EffectsOfForks(a, parent))
	}
	w.retry(root, scope{sameKeys: true})
	return w.finish()
}

func newRepeatsWalk(a Records, root *job.Job, given *fsmpb.Answers) *repeatsWalk {
	return &repeatsWalk{
		effectsReader: newEffectsReader(a), root: root,
		cuts: map[record.TaskRef]uint64{}, visited: map[record.JobID]bool{},
		Repeats: &Repeats{
			answers: withoutEpochs(given), keepsKey: map[uint32]bool{}, carried: map[uint32]*job.Carried{},
		},
	}
}

func (w *repeatsWalk) finish() *Repeats {
	w.examined = maxExamined - w.left
	w.TooLarge = w.left < 0 && !RepeatsAll(w.answers)
	return w.Repeats
}

func (w *repeatsWalk) ask(effects []Effect) {
	w.Ask(slices.DeleteFunc(effects, w.repair.hasSettled), w.answers)
}

// keepsKeys reports whether the operator wants the effects of one step or call to keep their keys.
// possible says whether the cluster could arrange that.
func (w *repeatsWalk) keepsKeys(effects []Effect, possible bool) (wanted bool) {
	for n := range effects {
		e := &effects[n]
		e.mayKeepKey = possible && w.a.Since(meta.VersionAnswers) && !e.isAtMostOnce() // no key protects that
		wanted = wanted || (!e.isEarlier && e.keepsKeyBy(w.answers))
	}
	return wanted
}

// retry examines an ended job that runs again under its ID.
func (w *repeatsWalk) retry(j *job.Job, in scope) {
	if w.visited[j.ID] || w.left < 0 {
		return
	}
	w.visited[j.ID] = true
	w.ask(ofForks(j))
	history := w.a.History(j)
	w.left -= len(history)
	actions := j.Plan.Graph.Rerun(history)
	if change := w.repair.changeOf(j); change != nil {
		actions = change.Actions
	}
	w.Reruns = append(w.Reruns, Rerun{Job: j, Actions: actions})
	for n, action := range actions {
		i := uint32(n)
		switch s := j.Plan.Steps[i].Step; {
		case !action.Runs(), w.left < 0:
		case s.Function():
			w.function(j, i, action, in)
		case s.Kind == dag.StepCompensate: // the retry of each stuck compensation is checked by itself
		case s.Finally:
			w.finally(j, i, history, actions, in)
		case s.Child() && action == dag.RerunResume:
			w.resumeChildren(j, i, in)
		case action != dag.RerunResume:
			w.restart(j, i, history[i], actions, in)
		case j.AtMostOnce(j.Ref(i)):
			w.ask(w.ofAtMostOnce(j, i, history[i], in))
		}
	}
}

// EffectsOfForks lists the forks of a job and its ancestors that may do its work.
func EffectsOfForks(a Ancestry, j *job.Job) (all []Effect) {
	for _, member := range Lineage(a, j) {
		all = append(all, ofForks(member)...)
	}
	return all
}

// Certainty returns an effect of step i that only the answer "repeat" accepts.
func Certainty(j *job.Job, i uint32, why string) Effect {
	return Effect{Label: scope{}.label(j, i), Why: why, Certain: true, job: j, step: i}
}

// ofForks returns an effect if a fork that has not replaced the job may have done its work.
func ofForks(j *job.Job) []Effect {
	if len(j.Opts.Forks) == 0 || len(j.Opts.ReplacedBy) > 0 {
		return nil
	}
	latest, _ := record.JobIDOf(j.Opts.Forks[len(j.Opts.Forks)-1])
	why := fmt.Sprintf("job %s was forked as job %s, which may do the same work", j.ID, latest)
	return []Effect{{Label: "fork", Why: why, Certain: true, isCheck: true, job: j}}
}

// ofAtMostOnce lists the effects of an at-most-once step that resumes.
func (w *repeatsWalk) ofAtMostOnce(j *job.Job, i uint32, h dag.StepHistory, in scope) []Effect {
	effects := w.ofResumed(j, i, h, in)
	for n := range effects {
		effects[n].Why = "it runs at most once, and " + effects[n].Why
	}
	return effects
}

// restart examines a step of a graph that starts clean.
func (w *repeatsWalk) restart(j *job.Job, i uint32, h dag.StepHistory, actions []dag.RerunAction, in scope) {
	s := j.Plan.Steps[i].Step
	effects := w.ofStep(j, i, h, scope{prefix: in.prefix})
	child := w.child(j.Ref(i))
	keeps := w.keepsKeys(effects, !h.Compensated && (!s.Child() || child != nil))
	if !keeps && w.resumesUnchanged(j, i, effects, actions) {
		keeps = true
		effects = nil
	}
	if keeps && j == w.root {
		w.keepsKey[i] = true
	}
	if keeps && child != nil {
		w.resume(child, scope{prefix: in.label(j, i), sameKeys: true})
	} else {
		w.ask(effects)
	}
}

// resumesUnchanged reports whether a failed task would make the request again that it has made before, so
// that its key protects it. Saved progress may rest on a step that was compensated.
func (w *repeatsWalk) resumesUnchanged(j *job.Job, i uint32, effects []Effect, actions []dag.RerunAction) bool {
	s := j.Plan.Steps[i].Step
	change := w.repair.changeOf(j)
	isChanged := (change != nil && change.Changed[i]) || (j.InputChanged && w.a.Get(job.KeyCorrected(j.ID, i)) != nil)
	readsOnlyKept := true
	s.Input.EachStep(func(d dag.StepID) { readsOnlyKept = readsOnlyKept && !actions[d].Runs() })
	if len(effects) == 0 || s.Child() || isChanged || !readsOnlyKept || j.Steps[i].Saves > 0 {
		return false
	}
	e := effects[0] // any others are under earlier keys, or of further items
	return e.mayKeepKey && !e.Certain && !e.isEarlier && !slices.Contains(w.answers.Repeat, e.Label)
}

// finally examines a finally step. It is meant to repeat, but may have released what the kept steps have set up.
func (w *repeatsWalk) finally(j *job.Job, i uint32, history []dag.StepHistory, actions []dag.RerunAction, in scope) {
	h := history[i]
	hasRun := h.Succeeded || h.Compensated
	keepsWork, runsWork := -1, false
	for n, action := range actions {
		s := j.Plan.Steps[n].Step
		if s.Finally {
			continue
		}
		runsWork = runsWork || action.Runs()
		hasJournal := s.Function() && action == dag.RerunResume && job.ReadJournal(w.a, j.Ref(uint32(n))).Count > 0
		if keepsWork < 0 && ((action == dag.RerunKeep && (s.Child() || !s.Waits())) || hasJournal) {
			keepsWork = n
		}
	}
	e := Effect{Label: in.label(j, i), Certain: true, job: j, step: i}
	switch {
	case hasRun && runsWork && keepsWork >= 0:
		e.Why = fmt.Sprintf("it has run, and may have released what step %s set up, which the retry keeps: restore "+
			"that first, or fork the job from that step", in.label(j, uint32(keepsWork)))
		w.ask([]Effect{e})
	case !j.AtMostOnce(j.Ref(i)):
	case hasRun:
		e.Why = "it runs at most once, and has run"
		w.ask([]Effect{e})
	default:
		w.ask(w.ofAtMostOnce(j, i, h, in))
	}
}

// resume examines a child whose outcome its parent needs.
func (w *repeatsWalk) resume(child *job.Job, in scope) {
	if !w.alone && NeedsResuming(w.a, child) {
		w.retry(child, in)
	}
}

// resumeChildren examines a step that keeps its child jobs.
func (w *repeatsWalk) resumeChildren(j *job.Job, i uint32, in scope) {
	label := in.label(j, i)
	for at, link := range w.links(j.Ref(i)) {
		below := scope{prefix: label, sameKeys: true}
		if at.Shard > 0 {
			below.prefix = itemLabel(label, at.Shard)
		}
		isTolerated := len(link) > len(record.JobID{})
		child := w.child(at)
		before := len(w.Open)
		switch {
		case isTolerated:
		case child != nil && isAlwaysSafe(child.Plan.Graph): // this saves budget in a long list
		case child != nil:
			w.resume(child, below)
		case w.a.Get(record.KeyResult(at)) == nil:
			w.ask([]Effect{ofDeletedChild(Effect{Label: below.prefix, job: j, step: i}, record.JobID(link), false)})
		}
		if covers(w.answers.Repeat, label) {
			w.Open = w.Open[:before]
		}
	}
}

// isAlwaysSafe reports whether a graph's shape shows that its retry needs no answer: its steps are tasks, of
// which all or none have a compensation.
func isAlwaysSafe(g *dag.Graph) bool {
	return !slices.ContainsFunc(g.Steps, func(s dag.Step) bool {
		isPaired := s.Undo != nil && s.Options.UndoUncertain
		return s.Child() || s.Function() || s.Finally || s.Options.AtMostOnce || (g.Undoable() && !isPaired)
	})
}

// links yields the links of a step to its children, for as long as the budget lasts.
func (r *effectsReader) links(step record.TaskRef) iter.Seq2[record.TaskRef, []byte] {
	const pageSize = 256
	return func(yield func(record.TaskRef, []byte) bool) {
		low := record.KeyChild(step)
		high := record.PrefixEnd(low)
		for {
			var keys, values [][]byte
			r.a.Ascend(low, high, pageSize, func(key, value []byte) {
				keys = append(keys, bytes.Clone(key))
				values = append(values, bytes.Clone(value))
			})
			for n, key := range keys {
				if r.left--; r.left < 0 || !yield(record.ParseChild(key), values[n]) {
					return
				}
			}
			if len(keys) < pageSize {
				return
			}
			low = append(keys[pageSize-1], 0)
		}
	}
}
