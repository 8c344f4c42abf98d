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
	// MinWorkerFailures is how many attempts of a task in a row a worker must fail to be named.
	MinWorkerFailures = 5
	// workerFailureMatters is how long after its latest failure it is named. It may have been repaired,
	// and not have had a task since.
	workerFailureMatters = time.Hour
)

// failingWorkers names each worker that fails what others complete, with the task that it fails most.
func (f *Facts) failingWorkers() (all []found) {
	seen := map[uint64]bool{}
	mostFirst := func(a, b fsm.FailingWorker) int { return cmp.Compare(b.Failures, a.Failures) }
	for _, w := range slices.SortedStableFunc(slices.Values(f.Failing), mostFirst) {
		// A success of its own would have cleared its failures, so a later one is another worker's.
		if seen[w.Session] || f.Succeeded[w.Task] <= w.FirstMS || f.lasts(w.LastMS, workerFailureMatters) {
			continue
		}
		seen[w.Session] = true
		all = append(all, found{&apiv1.Problem{
			Severe: true, Title: "Worker " + w.Worker + " fails tasks that others complete", Worker: w.Worker, Task: w.Task, SinceMs: w.FirstMS,
			Evidence: fmt.Sprintf("Its last %s attempts of task %s have failed, the latest %s ago. Another worker completed that task %s ago.",
				humanize.Count(w.Failures), w.Task, f.age(w.LastMS), f.age(f.Succeeded[w.Task])),
			Advice:  "Check its log, mounts and credentials, or stop it. Retries avoid it, but first attempts do not.",
			Command: f.command("worker", "list"),
		}, w.Worker})
	}
	return all
}
