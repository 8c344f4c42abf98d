package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// minWorkerFailures is how many attempts of a task in a row a worker must fail to be named.
	minWorkerFailures = 5
	// severeAlternations is how often others must succeed in between for that to be severe. Once or
	// twice, it may have had bad luck with its inputs.
	severeAlternations = 3
	// workerFailureMatters is how long after its latest failure it is named. It may have been repaired,
	// and not have had a task since.
	workerFailureMatters = time.Hour
)

// failingWorkers names each worker that fails what others complete, with the task that it fails most.
// To show that the worker is the cause, another worker must have started and completed a task of that
// name between two of its failures.
func (f *Facts) failingWorkers() (all []found) {
	seen := map[uint64]bool{}
	mostFirst := func(a, b fsm.FailingWorker) int {
		return cmp.Or(cmp.Compare(b.Alternations, a.Alternations), cmp.Compare(b.Failures, a.Failures))
	}
	for _, w := range slices.SortedStableFunc(slices.Values(f.Failing), mostFirst) {
		if seen[w.Session] || w.Alternations == 0 || f.lasts(w.LastMS, workerFailureMatters) {
			continue
		}
		seen[w.Session] = true
		all = append(all, found{&apiv1.Problem{
			Severe: w.Alternations >= severeAlternations,
			Title:  "Worker " + w.Worker + " fails tasks that others complete",
			Worker: w.Worker, Task: w.Task, SinceMs: w.FirstMS,
			Evidence: fmt.Sprintf("Its last %s attempts of task %s have failed, the latest %s ago. Another worker completed that task %s ago.",
				humanize.Count(w.Failures), w.Task, f.age(w.LastMS), f.age(f.Succeeded[w.Task])),
			Advice:  "Check its log, mounts and credentials, or stop it. Retries avoid it, but first attempts do not.",
			Command: f.command("worker", "list"),
		}, w.Worker})
	}
	return all
}
