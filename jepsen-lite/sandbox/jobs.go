package sandbox

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/story"
	"github.com/fanfold/fanfold/jepsen-lite/ledger"
)

// maxInput is how much of a job's input is searched for the values that a check names.
const maxInput = 4 << 10

// book returns the run's jobs with the faults that they met.
func (r *run) book(replay *ledger.Ledger) (*story.Book, error) {
	var events []story.Event
	for _, lost := range r.submissions.Lost {
		if id, err := fsm.ParseJobID(lost.Job); err == nil {
			events = append(events, story.Event{Job: id, Kind: story.LostAck, Task: lost.Workflow})
		}
	}
	jobs, err := listJobs(replay)
	return story.NewBook(jobs, append(events, r.covered.Events...)), err
}

// listJobs returns the jobs that the cluster has, and from the log those that it has purged.
func listJobs(replay *ledger.Ledger) (all []story.Job, _ error) {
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
			all = append(all, story.Job{
				ID: j.ID, Parent: parent, Workflow: j.Workflow, Key: j.Key, Input: input, Unfinished: !j.State.Ended(),
			})
			listed[j.ID] = true
		}
		if after = next; after.IsZero() {
			break
		}
	}
	submitted := map[fsm.JobID]story.Job{}
	for _, e := range replay.Entries {
		if e.Result == nil {
			continue
		}
		for _, c := range e.Commands {
			if s := c.GetSubmitJob(); len(s.GetJob()) == len(fsm.JobID{}) {
				submitted[fsm.JobID(s.Job)] = story.Job{Key: s.Key, Input: preview(s.GetInput().GetInline())}
			}
		}
		for _, g := range e.Result.Grants {
			if id := g.Task.Job; !listed[id] {
				input := cmp.Or(submitted[id].Input, preview(g.Input))
				all = append(all, story.Job{ID: id, Workflow: g.Workflow, Key: submitted[id].Key, Input: input})
				listed[id] = true
			}
		}
	}
	return all, nil
}

func preview(input []byte) string { return string(input[:min(len(input), maxInput)]) }

// explain returns what happened to the jobs that the application's violations name, or nil if there
// are no such violations.
func (r *run) explain(book *story.Book, verdicts []evidence.Verdict) *story.Explanation {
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
	x := book.Explain(r.checkTail+"\n"+r.checkOutput, violations)
	if slices.ContainsFunc(r.covered.Holds, func(h coverage.Hold) bool { return h.Nondeterministic }) {
		x.LeadWithReplay()
	}
	return x
}
