package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
)

// These limit an explanation. The report also lists all other jobs.
const (
	maxMentions = 5
	maxJobs     = 3 // of one mention
	maxTasks    = 20
)

// Job is what a user knows a job by.
type Job struct {
	ID            fsm.JobID
	Parent        fsm.JobID // or the job that it compensates; zero if none
	Workflow, Key string
	Input         string // JSON, which may be cut off
	Unfinished    bool   // when the run ended
}

// Book is the jobs of a run, and the faults that they met.
type Book struct {
	jobs     []Job
	byID     map[fsm.JobID]Job
	events   []Event
	jobsWith map[Kind]int
}

// NewBook takes the events in the order in which they happened.
func NewBook(jobs []Job, events []Event) *Book {
	b := &Book{jobs: jobs, byID: map[fsm.JobID]Job{}, events: events, jobsWith: countJobs(events)}
	for _, j := range jobs {
		b.byID[j.ID] = j
	}
	return b
}

// Explanation is what a failed run says about its faults.
type Explanation struct {
	Named  []History // of the jobs that the violations mention
	ByTask []string  // the faults of each task, unless the named jobs tell enough
	// Suspects has the faults that the named jobs have met, the most likely cause first. Those of the
	// other jobs follow if ByTask is set.
	Suspects []appfault.Kind
	// Replays is set if a named job is a function, or with ByTask if any job is.
	Replays bool
	Held    bool // a function was held, which proves that it is not deterministic
	// IgnoredDrain is set if a named job, or with ByTask any job, returned a result after a drain.
	IgnoredDrain bool
	// Untouched is what to say about a named job without sentences.
	Untouched string
}

// ReplayFix is the usual fix for a function that any fault can make run again.
const ReplayFix = "After any fault, a function's code outside its steps runs again: create random values and " +
	"read the time inside a step, and do not depend on the order of a map."

// IgnoredDrainFix is the usual fix for a task that succeeded although it was drained. It would
// mislead the author of a task that already returns an error.
const IgnoredDrainFix = "A drained attempt returned a result. Return the context's error if work is left, and let " +
	"the next attempt finish it."

// History is what happened to one job, its children and its compensation.
type History struct {
	Job
	Mention   string // the words that name the job
	Line      string // of the check's output, with the mention
	Sentences []string
}

// Explain tells what happened to the jobs that are mentioned: by ID, key or input in the check's
// output, or by ID in the other violations.
func (b *Book) Explain(checkOutput string, violations []string) *Explanation {
	mentions := newIndex(b.jobs).mentions(checkOutput)
	unexplained := !areSure(mentions, len(b.jobs))
	mentions = append(mentions, idMentions(byID(b.jobs), strings.Join(violations, "\n"))...)
	// The log does not say which task has submitted or signaled a job, nor how long a buffer lasts.
	const untouched = "it met none of the recorded faults, but one may have hit its sender, or its worker later"
	x := &Explanation{Untouched: untouched}
	var met [][]Event // by the jobs of each mention
	told := map[fsm.JobID]bool{}
	count := 0
	for _, m := range mentions {
		jobs := slices.DeleteFunc(b.outermost(m.jobs), func(id fsm.JobID) bool { return told[id] })
		if len(jobs) == 0 {
			continue
		}
		if count++; count > maxMentions {
			break
		}
		events := b.eventsOf(jobs)
		// Of several jobs that share a value, those with rare faults are worth the space.
		slices.SortStableFunc(jobs, func(i, j fsm.JobID) int {
			return cmp.Compare(b.rarest(events[i]), b.rarest(events[j]))
		})
		touched := slices.ContainsFunc(jobs, func(id fsm.JobID) bool { return weight(events[id]) > 0 })
		unexplained = unexplained || !touched
		var all []Event
		for _, id := range jobs[:min(len(jobs), maxJobs)] {
			told[id] = true
			if len(events[id]) == 0 && touched {
				continue // another job of the same subject has the story
			}
			all = append(all, events[id]...)
			history := History{Job: b.byID[id], Mention: m.words, Line: m.line, Sentences: sentences(events[id])}
			killed := slices.ContainsFunc(events[id], func(e Event) bool { return e.Kind == Kill || e.Kind == Lost })
			if killed && history.Unfinished {
				history.Sentences = append(history.Sentences,
					"it had not finished when the check ran; if it waits for a lock to expire, increase --settle")
			}
			x.Named = append(x.Named, history)
		}
		met = append(met, all)
	}
	// A guess at the words may have found the wrong job, or another job's fault may have harmed it.
	if unexplained || count == 0 {
		x.ByTask = b.byTask()
	}
	x.Suspects = b.suspects(met, x.ByTask != nil)
	relevant := slices.Concat(met...)
	if x.ByTask != nil {
		relevant = b.events
	}
	x.Replays = slices.ContainsFunc(relevant, func(e Event) bool { return e.Function })
	x.IgnoredDrain = slices.ContainsFunc(relevant, func(e Event) bool { return e.Kind == DrainedSuccess })
	return x
}

// weight counts the events other than those that most jobs have.
func weight(events []Event) (n int) {
	for _, e := range events {
		if e.Kind != Move && !e.isIndirect() {
			n++
		}
	}
	return n
}

// lineage returns a job and its ancestors.
func (b *Book) lineage(id fsm.JobID) (all []fsm.JobID) {
	for ; !id.IsZero() && !slices.Contains(all, id); id = b.byID[id].Parent {
		all = append(all, id)
	}
	return all
}

// outermost leaves out the jobs whose ancestor is in the list too, because its history has theirs.
func (b *Book) outermost(jobs []fsm.JobID) []fsm.JobID {
	listed := map[fsm.JobID]bool{}
	for _, id := range jobs {
		listed[id] = true
	}
	return slices.DeleteFunc(slices.Clone(jobs), func(id fsm.JobID) bool {
		return slices.ContainsFunc(b.lineage(b.byID[id].Parent), func(above fsm.JobID) bool { return listed[above] })
	})
}

// eventsOf returns the events of each of the jobs, with those of its descendants.
func (b *Book) eventsOf(jobs []fsm.JobID) map[fsm.JobID][]Event {
	all := map[fsm.JobID][]Event{}
	for _, id := range jobs {
		all[id] = nil
	}
	for _, e := range b.events {
		for _, id := range b.lineage(e.Job) {
			if events, wanted := all[id]; wanted {
				all[id] = append(events, e)
			}
		}
	}
	return all
}

// byTask returns a line for each task or step, such as "`charge`: 1 kill, 3 repeat".
func (b *Book) byTask() (lines []string) {
	counts := map[string]map[appfault.Kind]int{}
	for _, e := range b.events {
		if e.isIndirect() {
			continue
		}
		if counts[e.name()] == nil {
			counts[e.name()] = map[appfault.Kind]int{}
		}
		c := causes[slices.IndexFunc(causes, func(c cause) bool { return c.appliesTo(e) })]
		counts[e.name()][c.fault]++
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		var parts []string
		for _, c := range causes {
			if n := counts[name][c.fault]; n > 0 {
				parts = append(parts, fmt.Sprintf("%d %s", n, c.fault))
			}
		}
		lines = append(lines, "`"+name+"`: "+strings.Join(parts, ", "))
	}
	if more := len(lines) - maxTasks; more > 0 {
		lines = append(lines[:maxTasks], fmt.Sprintf("and %d more", more))
	}
	return lines
}

// Histories returns the history of each job that has met a fault, without its descendants, in the
// order of their first faults.
func (b *Book) Histories() (all []History) {
	var order []fsm.JobID
	events := map[fsm.JobID][]Event{}
	for _, e := range b.events {
		if events[e.Job] == nil {
			order = append(order, e.Job)
		}
		events[e.Job] = append(events[e.Job], e)
	}
	for _, id := range order {
		job := b.byID[id]
		job.ID = id // it may have been purged
		all = append(all, History{Job: job, Sentences: sentences(events[id])})
	}
	return all
}
