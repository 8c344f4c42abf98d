package problems

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// minRetryFailures is the number of failed attempts from which a task that retries is a problem.
const minRetryFailures = 5

// Retries describes the tasks of one name that keep retrying.
type Retries struct {
	count uint64
	job   fsm.JobID
	worst fsm.RetryView // of job: the one with the most failures
}

// AddRetry notes a task of a job that waits out its backoff.
func (f *Facts) AddRetry(job fsm.JobID, r fsm.RetryView) {
	if r.Attempts < minRetryFailures || r.ErrorType == "fanfold.Held" {
		return
	}
	if f.Retrying == nil {
		f.Retrying = map[string]*Retries{}
	}
	if f.Retrying[r.Task] == nil {
		f.Retrying[r.Task] = new(Retries)
	}
	all := f.Retrying[r.Task]
	if all.count++; r.Attempts > all.worst.Attempts {
		all.job, all.worst = job, r
	}
}

// withRetrying corrects what the rates of failures say. A backoff can last hours, in which no
// attempt fails although nothing was repaired.
func (f *Facts) withRetrying(byRate []found) []found {
	all := slices.DeleteFunc(byRate, func(p found) bool { return p.EndedMs != 0 && f.Retrying[p.name] != nil })
	for _, task := range slices.Sorted(maps.Keys(f.Retrying)) {
		if slices.ContainsFunc(all, func(p found) bool { return p.name == task }) {
			continue
		}
		r := f.Retrying[task]
		all = append(all, found{&apiv1.Problem{
			Severe: true, Title: "Task " + task + " is failing", Task: task,
			Evidence: fmt.Sprintf("It keeps retrying in %s. In job %s it has failed %d times, and the next attempt is in %s.",
				humanize.Plural(r.count, "case"), r.job, r.worst.Attempts, humanize.Millis(max(0, r.worst.DueMS-f.NowMS))),
			Advice: "Fix the cause, or cancel the jobs.", Command: f.command("job", "list", "--task", task, "--state", "RETRY"),
		}, task})
	}
	return all
}
