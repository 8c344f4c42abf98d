package manage

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// Records is an Ancestry that can also list keys. A transaction implements it.
type Records interface {
	Ancestry
	keyLister
}

type keyLister interface {
	Ascend(low, high []byte, limit int, f func(key, value []byte))
}

// Effect is work that may be in place, and that would be done again under a new idempotency key.
type Effect struct {
	// Label names the step for an operator: "ship", the entry "pay#2" of a function, or "deliver/ship"
	// in a child job. A job with one step adds no part to it.
	Label   string
	Key     string // its idempotency key, or what its keys begin with; "" if there is none
	Why     string // for display
	Certain bool   // it has succeeded

	sameKey    bool   // a plain retry would continue it under Key
	isCheck    bool   // Why is something to check in the function's code, and there is no Key
	mayKeepKey bool   // the answer "same key" applies
	isPartial  bool   // a part of it has succeeded, so "no effect" cannot be true
	round      uint32 // the retries of the job, if the step runs at most once
	isEarlier  bool   // it was under a key that an earlier retry has replaced
	list       string // the label of the list of child jobs that it is part of, or ""
	job        *job.Job
	step       uint32
	entry      uint64 // in a function
}

// Answer returns the name by which an operator rules the effect out. Once a retry has given the step
// another key, or an at-most-once step another attempt, the name says so. An earlier command then does
// not vouch for what nobody has looked up.
func (e Effect) Answer() string {
	if n := uint64(e.job.Steps[e.step].Epoch) + uint64(e.round); n > 0 {
		return e.Label + "@" + strconv.FormatUint(n, 10)
	}
	return e.Label
}

// mayBeAbsent reports whether the answer "no effect" can be true.
func (e Effect) mayBeAbsent() bool { return !e.Certain && !e.isPartial }

func (e Effect) isAtMostOnce() bool { return !e.isCheck && e.job.AtMostOnce(e.job.Ref(e.step)) }

// answers reports whether a name is an Answer for a label, whatever the key.
func answers(name, label string) bool {
	rest, found := strings.CutPrefix(name, label)
	return found && (rest == "" || (rest[0] == '@' && strings.Trim(rest[1:], "0123456789") == ""))
}

// scope is the place of a job in the family that is being examined.
type scope struct {
	prefix   string // the label of the step or call whose child it is; "" for the first job
	sameKeys bool   // a plain retry of the first job would resume it
}

func (in scope) label(j *job.Job, i uint32) string {
	if in.prefix != "" && len(j.Steps) == 1 {
		return in.prefix
	}
	return joinLabel(in.prefix, j.Plan.Steps[i].Step.Name)
}

func joinLabel(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + "/" + name
}

// entryLabel returns the label of an entry of function i.
func entryLabel(prefix string, j *job.Job, i uint32, e *job.Entry) string {
	if len(j.Steps) > 1 {
		prefix = joinLabel(prefix, j.Plan.Steps[i].Step.Name)
	}
	return joinLabel(prefix, job.EntryLabel(e.Name, e.Occurrence))
}

// maxExamined limits the steps and entries that are read for one repair. It allows for a full journal
// of calls.
const maxExamined = 4 * job.MaxJournalEntries

// effectsReader finds the effects in a family.
type effectsReader struct {
	a     Records
	left  int // of maxExamined; below 0, effects may have been missed
	notes map[record.JobID][]uncertaineffect.Task
	// willCompensate is set to leave out what a cancellation is about to compensate.
	willCompensate bool
}

func newEffectsReader(a Records) effectsReader {
	return effectsReader{a: a, left: maxExamined, notes: map[record.JobID][]uncertaineffect.Task{}}
}

// EffectsOfStep lists what a new job would repeat if it ran step i of j from its start, or a function
// from the entry from. complete is false if the family is too large.
func EffectsOfStep(a Records, j *job.Job, i uint32, h dag.StepHistory, from uint64) (all []Effect, complete bool) {
	r := newEffectsReader(a)
	if from > 0 {
		f := r.journal(j, i, scope{})
		if all = f.ofEntries(from); from <= f.h.Committed {
			all = append(all, f.ofCommit())
		}
	} else {
		all = r.ofStep(j, i, h, scope{})
	}
	return all, r.left >= 0
}

// child returns the child job of a step, item or call, or nil.
func (r *effectsReader) child(at record.TaskRef) *job.Job {
	link := r.a.Get(record.KeyChild(at))
	if link == nil {
		return nil
	}
	child := r.a.Job(record.JobID(link))
	if child == nil {
		return nil
	}
	if place, _ := child.PlaceInParent(); place != at { // the ID was reused
		return nil
	}
	return child
}

// hasSucceeded is h.Succeeded, except for a step whose result is a caught error.
func hasSucceeded(a Ancestry, j *job.Job, i uint32, h dag.StepHistory) bool {
	if !h.Succeeded || !j.Plan.Steps[i].Step.Single() {
		return h.Succeeded
	}
	result := j.ResultOf(a, j.Ref(i))
	return result == nil || !job.DecodeResult(result).Dead
}

func (r *effectsReader) newEffect(j *job.Job, i uint32, in scope) Effect {
	e := Effect{Label: in.label(j, i), sameKey: in.sameKeys, job: j, step: i}
	if r.a.Since(meta.VersionAnswers) && e.isAtMostOnce() {
		e.round = j.Round
	}
	return e
}

// ofStep lists the effects of a step that would start clean.
func (r *effectsReader) ofStep(j *job.Job, i uint32, h dag.StepHistory, in scope) []Effect {
	step := j.Plan.Steps[i].Step
	e := r.newEffect(j, i, in)
	switch {
	case step.Function():
		return r.journal(j, i, in).ofWhole()
	case step.Child():
		return r.ofChildren(e, h)
	case step.Waits(), r.willCompensate && step.Undo != nil && step.Options.UndoUncertain:
		return nil
	}
	if noted := r.ofNotes(e); len(noted) > 0 && (step.Single() || h.Compensated) {
		return noted
	}
	if !step.Single() {
		return r.ofItems(e, h)
	}
	return r.ofTask(e, h)
}

// maxEarlierKeys limits the keys from before earlier retries that are listed for one step.
const maxEarlierKeys = 10

// ofTask is ofStep for a single task that has no note.
func (r *effectsReader) ofTask(e Effect, h dag.StepHistory) (all []Effect) {
	j, ref := e.job, e.job.Ref(e.step)
	s, step := &j.Steps[e.step], j.Plan.Steps[e.step].Step
	generation := j.TimesUndone(r.a, e.step, step)
	e.Key = job.IdempotencyKey(ref, step.Name, generation)
	switch {
	case h.Compensated:
		return nil
	case !h.Began:
	case hasSucceeded(r.a, j, e.step, h):
		e.Certain = true
		e.Why = whySucceeded
	case s.Saves > 0 && r.a.Since(meta.VersionAnswers):
		e.isPartial = true
		e.Why = "it has saved progress, so a part of its work is done, perhaps under KEY#NAME for a Once"
	case s.Saves > 0:
		e.Why = "it has saved progress"
	case !s.OnlyRejected():
		e.Why = whyNotRejected
	}
	if e.Why != "" {
		all = append(all, e)
	}
	// The mark does not say under which of its keys the task may have acted.
	for back := uint32(1); s.Marked(job.MarkMayHaveActed) && back <= min(s.Epoch, maxEarlierKeys); back++ {
		all = append(all, Effect{
			Label: e.Label, Key: job.IdempotencyKey(ref, step.Name, generation-back), job: j, step: e.step,
			Why: "it has run before an earlier retry, under another idempotency key", isEarlier: true,
		})
	}
	return all
}

const (
	whySucceeded   = "it has succeeded, and was not compensated"
	whyNotRejected = "it was not clearly rejected, so a response may have been lost"
)

// ofNotes returns a copy of e for each task of its step that the job lists as not compensated.
func (r *effectsReader) ofNotes(e Effect) (all []Effect) {
	j, step := e.job, e.job.Plan.Steps[e.step].Step
	if step.Undo == nil {
		return nil
	}
	notes, known := r.notes[j.ID]
	if !known {
		notes = uncertaineffect.List(r.a, j, j.Plan.Graph)
		r.notes[j.ID] = notes
		r.left -= len(notes)
	}
	present := job.IdempotencyKey(j.Ref(e.step), step.Name, j.TimesUndone(r.a, e.step, step))
	for _, task := range notes {
		if task.Job == j.ID && task.Step == step.Name && task.Key != "" {
			noted := e
			noted.Key = task.Key
			noted.Why = "it was not compensated"
			noted.isEarlier = step.Single() && task.Key != present
			noted.sameKey = e.sameKey && (task.Key == present || !step.Single())
			all = append(all, noted)
		}
	}
	return all
}

// ofItems is ofStep for a map or fold.
func (r *effectsReader) ofItems(e Effect, h dag.StepHistory) []Effect {
	j, step := e.job, e.job.Plan.Steps[e.step].Step
	group := startedGroup(r.a, j, e.step)
	switch {
	case group == nil, h.Compensated, j.Plan.Graph.Streams(dag.StepID(e.step)): // its map answers for a fold
		return nil
	case group.Ok > 0:
		e.Certain = true
		e.Why = fmt.Sprintf("%d of its %d items have succeeded", group.Ok, group.Total)
		return []Effect{e}
	case step.Undo != nil: // an item without a note was rejected
		return r.ofNotes(e)
	}
	e.Key = job.IdempotencyKey(j.Ref(e.step), step.Name, j.TimesUndone(r.a, e.step, step))
	e.Why = "an item may have lost its response"
	if group.Next > 1 {
		e.Why = fmt.Sprintf("%d items have started, whose keys have their number in place of the 0", group.Next)
	}
	return []Effect{e}
}

// ofChildren is ofStep for a step that has child jobs.
func (r *effectsReader) ofChildren(e Effect, h dag.StepHistory) (all []Effect) {
	var links []record.TaskRef
	prefix := record.KeyChild(e.job.Ref(e.step))
	r.a.Ascend(prefix, record.PrefixEnd(prefix), max(r.left, 0)+1, func(key, _ []byte) {
		links = append(links, record.ParseChild(bytes.Clone(key)))
	})
	for _, at := range links {
		in := scope{prefix: e.Label, sameKeys: e.sameKey}
		if at.Shard > 0 {
			in.prefix = itemLabel(e.Label, at.Shard)
		}
		if r.left--; r.left < 0 {
			break
		}
		if child := r.child(at); child != nil {
			all = append(all, r.ofJob(child, in)...)
		} else if !h.Compensated {
			deleted := e
			deleted.Label = in.prefix
			all = append(all, ofDeletedChild(deleted, record.JobID(r.a.Get(record.KeyChild(at))), h.Succeeded))
		}
	}
	for n := range all {
		all[n].list = e.Label
	}
	return all
}

func ofDeletedChild(e Effect, child record.JobID, succeeded bool) Effect {
	e.Certain = succeeded
	e.Key = child.String() + "/"
	e.Why = "its child job was deleted"
	e.sameKey = false
	return e
}

// ofJob lists the effects of a child job in whose place a new one would start.
func (r *effectsReader) ofJob(j *job.Job, in scope) (all []Effect) {
	whole := Effect{Label: in.prefix, Certain: true, job: j}
	switch {
	case !j.State.Ended() && !r.willCompensate:
		whole.Why = "its child job is still running"
		return []Effect{whole}
	case j.Plan.Graph.Again != nil && job.ReadRunInfo(r.a, j.ID).Number > 0:
		whole.Why = whyContinued
		return []Effect{whole}
	}
	r.left -= len(j.Steps)
	for i, h := range r.a.History(j) {
		if !j.Plan.Steps[i].Step.Finally && r.left >= 0 {
			all = append(all, r.ofStep(j, uint32(i), h, in)...)
		}
	}
	return all
}

const whyContinued = "it has continued as new, and its earlier runs are final"
