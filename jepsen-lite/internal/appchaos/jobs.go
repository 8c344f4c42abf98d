package appchaos

import (
	"cmp"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
)

// maxInput is how much of a job's input is searched for the values that a check names.
const maxInput = 4 << 10

// book returns the run's jobs with the faults that they met.
func (r *run) book(replay *committedlog.Ledger) (*diagnosis.Book, error) {
	events := slices.Concat(
		lostAnswers(r.submissions, diagnosis.LostAck), lostAnswers(r.signals, diagnosis.LostSignalAck),
		r.covered.Events, r.callsInFaults(replay),
	)
	jobs, err := listJobs(replay)
	return diagnosis.NewBook(jobs, events), err
}

// lostAnswers tells of the calls whose answers were withheld. A buffered signal has no job to tell of.
func lostAnswers(calls stepfault.Submissions, kind diagnosis.Kind) (events []diagnosis.Event) {
	for _, lost := range calls.Lost {
		if id, err := fsm.ParseJobID(lost.Job); err == nil {
			events = append(events, diagnosis.Event{Job: id, Kind: kind, Task: lost.Workflow})
		}
	}
	return events
}

// callsInFaults tells of the submissions and signals that were committed while a node had a fault.
func (r *run) callsInFaults(replay *committedlog.Ledger) (events []diagnosis.Event) {
	// An answer is on its way for a moment before the fault, and a client repeats its call after it.
	const margin = 500 * time.Millisecond
	faults := slices.DeleteFunc(slices.Clone(r.evidence.Faults), func(f evidence.Fault) bool {
		return !appfault.Kind(f.Nemesis).Info().OfNodes
	})
	for _, e := range replay.Entries {
		at := e.AppendedAt.Sub(r.start)
		during := slices.IndexFunc(faults, func(f evidence.Fault) bool {
			return at > f.Begin-margin && at < f.End+margin
		})
		if e.Result == nil || during < 0 {
			continue
		}
		for i, c := range e.Commands {
			event := diagnosis.Event{Job: e.Result.Answers[i].Job, Task: faults[during].Nemesis}
			if c.GetSubmitJob() != nil {
				event.Kind = diagnosis.SubmittedInFault
			} else if c.GetSendSignal() != nil {
				event.Kind = diagnosis.SignaledInFault
			}
			if event.Kind != "" && !event.Job.IsZero() {
				events = append(events, event)
			}
		}
	}
	return events
}

// listJobs returns the jobs that the cluster has, and from the log those that it has purged.
func listJobs(replay *committedlog.Ledger) (all []diagnosis.Job, _ error) {
	v := replay.Machine.View()
	defer v.Close()
	listed := map[fsm.JobID]bool{}
	for after := (fsm.JobID{}); ; {
		page, next, err := v.Jobs(fsm.JobFilter{}, after, 1000)
		if err != nil {
			return nil, err
		}
		for _, j := range page {
			input, _ := v.InputPreview(j.ID, maxInput) // without it, the job is still known by its key
			parent := cmp.Or(j.PartOf, j.UndoOf)
			all = append(all, diagnosis.Job{
				ID: j.ID, Parent: parent, Workflow: j.Workflow, Key: j.Key, Input: input, Unfinished: !j.State.Ended(),
			})
			listed[j.ID] = true
		}
		if after = next; after.IsZero() {
			break
		}
	}
	submitted := map[fsm.JobID]diagnosis.Job{}
	for _, e := range replay.Entries {
		if e.Result == nil {
			continue
		}
		for _, c := range e.Commands {
			if s := c.GetSubmitJob(); len(s.GetJob()) == len(fsm.JobID{}) {
				submitted[fsm.JobID(s.Job)] = diagnosis.Job{Key: s.Key, Input: preview(s.GetInput().GetInline())}
			}
		}
		for _, g := range e.Result.Grants {
			if id := g.Task.Job; !listed[id] {
				input := cmp.Or(submitted[id].Input, preview(g.Input))
				all = append(all, diagnosis.Job{ID: id, Workflow: g.Workflow, Key: submitted[id].Key, Input: input})
				listed[id] = true
			}
		}
	}
	return all, nil
}

func preview(input []byte) string { return string(input[:min(len(input), maxInput)]) }

// explain returns what happened to the jobs that the application's violations name, or nil if there
// are no such violations.
func (r *run) explain(book *diagnosis.Book, verdicts []evidence.Verdict) *diagnosis.Explanation {
	var violations []string
	// Held jobs come last in the verdicts, and say the most about a bug.
	for _, v := range slices.Backward(verdicts) {
		checkHasNotRun := v.ID == r.checked.ID && !r.checkRan
		if v.ID[0] == 'Y' && !checkHasNotRun { // the other rules are about Fanfold
			violations = slices.Concat(violations, v.Violations)
		}
	}
	if len(violations) == 0 {
		return nil
	}
	// The end of the check's output is on the screen, so the jobs there come first.
	output := r.checkTail + "\n" + r.checkOutput
	held := slices.ContainsFunc(r.covered.Holds, func(h coverage.Hold) bool { return h.Nondeterministic })
	if held { // the check mostly finds the held jobs' missing effects, and the screen has room for few stories
		output = ""
	}
	x := book.Explain(output, violations)
	x.Held = held
	if r.kinds.IsNone() {
		x.Untouched = "no fault touched this job"
		x.Suspects = nil
	}
	return x
}
