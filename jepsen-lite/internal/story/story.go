package story

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
)

// These limit the terminal's output. The report has all jobs.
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
	jobs   []Job
	byID   map[fsm.JobID]Job
	events []Event
}

// NewBook takes the events in the order in which they happened.
func NewBook(jobs []Job, events []Event) *Book {
	b := &Book{jobs: jobs, byID: map[fsm.JobID]Job{}, events: events}
	for _, j := range jobs {
		b.byID[j.ID] = j
	}
	return b
}

// Explanation is what a failed run says about its faults.
type Explanation struct {
	Named  []History // of the jobs that the violations mention
	ByTask []string  // the faults of each task, unless the named jobs tell enough
	Fixes  []Fix
}

// History is what happened to one job, its children and its compensation.
type History struct {
	Job
	Mention   string // the words that name the job
	Line      string // of the check's output, with the mention
	Sentences []string
}

// Fix is the usual fix for a kind of fault.
type Fix struct {
	Fault, Text string
	Jobs        int // how many of the named jobs met the fault
}

// Explain tells what happened to the jobs that are mentioned: by ID, key or input in the check's
// output, or by ID in the other violations.
func (b *Book) Explain(checkOutput string, violations []string) *Explanation {
	mentions := newIndex(b.jobs).mentions(checkOutput)
	unexplained := !areSure(mentions, len(b.jobs))
	mentions = append(mentions, idMentions(byID(b.jobs), strings.Join(violations, "\n"))...)
	x := new(Explanation)
	var met [][]Event // by each job of x.Named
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
		// Of many jobs that share a value, those with faults are worth the space.
		slices.SortStableFunc(jobs, func(i, j fsm.JobID) int { return weight(events[j]) - weight(events[i]) })
		unexplained = unexplained || weight(events[jobs[0]]) == 0
		for _, id := range jobs[:min(len(jobs), maxJobs)] {
			told[id] = true
			if len(events[id]) == 0 && weight(events[jobs[0]]) > 0 {
				continue // another job of the same subject has the story
			}
			met = append(met, events[id])
			history := History{Job: b.byID[id], Mention: m.words, Line: m.line, Sentences: sentences(events[id])}
			killed := slices.ContainsFunc(events[id], func(e Event) bool { return e.Kind == Kill || e.Kind == Lost })
			if killed && history.Unfinished {
				history.Sentences = append(history.Sentences,
					"it had not finished when the check ran; if it waits for a lock to expire, increase --settle")
			}
			x.Named = append(x.Named, history)
		}
	}
	// A guess at the words may have found the wrong job, or another job's fault may have harmed it.
	if unexplained || count == 0 {
		x.ByTask = b.byTask()
	}
	x.Fixes = b.fixes(met, x.ByTask != nil)
	return x
}

// LeadWithReplay puts the fix for a function that is not deterministic first.
func (x *Explanation) LeadWithReplay() {
	if i := slices.IndexFunc(x.Fixes, func(f Fix) bool { return f.Fault == replay }); i > 0 {
		x.Fixes = slices.Concat(x.Fixes[i:i+1], x.Fixes[:i], x.Fixes[i+1:])
	}
}

// weight counts the events other than moves.
func weight(events []Event) (n int) {
	for _, e := range events {
		if e.Kind != Move {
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

// fixes returns the remedies for the faults of the named jobs, the most common first. With all, it
// adds those for the faults of the other jobs.
func (b *Book) fixes(met [][]Event, all bool) (fixes []Fix) {
	var common []Fix // last, since they say little about these jobs
	for _, r := range remedies {
		fix := Fix{Fault: r.fault, Text: r.text}
		for _, events := range met {
			if slices.ContainsFunc(events, r.appliesTo) {
				fix.Jobs++
			}
		}
		switch wanted := fix.Jobs > 0 || (all && slices.ContainsFunc(b.events, r.appliesTo)); {
		case wanted && !all && r.isCommon():
			common = append(common, fix)
		case wanted:
			fixes = append(fixes, fix)
		}
	}
	slices.SortStableFunc(fixes, func(a, b Fix) int { return cmp.Compare(b.Jobs, a.Jobs) })
	return append(fixes, common...)
}

// byTask returns a line for each task or step, such as "`charge`: 3 repeats, 1 kill".
func (b *Book) byTask() (lines []string) {
	counts := map[string]map[string]int{}
	for _, e := range b.events {
		if counts[e.name()] == nil {
			counts[e.name()] = map[string]int{}
		}
		r := remedies[slices.IndexFunc(remedies, func(r remedy) bool { return r.appliesTo(e) })]
		counts[e.name()][r.fault]++
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		var parts []string
		for _, r := range remedies {
			if n := counts[name][r.fault]; n == 1 {
				parts = append(parts, "1 "+r.fault)
			} else if n > 1 {
				parts = append(parts, fmt.Sprintf("%d %ss", n, r.fault))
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
