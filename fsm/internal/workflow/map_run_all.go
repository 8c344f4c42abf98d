package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// A map that runs all (dag.Options.RunAll) goes on when an item is dead, and fails when there is nothing left to run. A dead item keeps its
// record, and the folds over the map wait for it. When the job is retried, the map's cursor goes over these records before it makes
// further items: as many at a time as MaxParallel allows, while the rest waits as one object.

// MaxFailedItems is how many items may fail before the map does so at once: canceling or retrying it goes over their records. A
// variable for tests.
var MaxFailedItems = new(uint64(100_000))

const (
	// maxFailureKinds is how many different errors of items are counted apart.
	maxFailureKinds = 4
	// maxFailureText bounds each of them in the error of the step.
	maxFailureText = 150
)

// ItemFailed goes on after the death of an item.
func ItemFailed(t *txn.Tx, j *job.Job, ref record.TaskRef, g *job.Group, e *fsmpb.Error) {
	g.Dead++
	print := job.Fingerprint(e)
	if i := slices.IndexFunc(g.Failures, func(f job.ItemError) bool { return f.Fingerprint == print }); i >= 0 {
		g.Failures[i].N++
	} else if len(g.Failures) < maxFailureKinds {
		g.Failures = append(g.Failures, job.ItemError{Fingerprint: print, Shard: ref.Shard, N: 1})
	}
	RemoveLiveTask(t, j, ref, g)
	if g.Dead-g.Discarded >= *MaxFailedItems {
		failMap(t, j, ref.Step, g)
		return
	}
	FinishGroupIfDone(t, j, ref.Step, g)
}

// failMap ends a job with a map that has dead items, unless the end of the job is left over already (DeferJobEnd): a retry goes by the
// task that was the first.
func failMap(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	if j.Failed {
		return
	}
	at := j.Ref(step)
	lease.RecordStepError(t, at, summarizeFailures(t, j, step, g))
	FailStepOrDefer(t, j, at)
}

// summarizeFailures sums up why items died. Its type is that of the most frequent error.
func summarizeFailures(t *txn.Tx, j *job.Job, step uint32, g *job.Group) *fsmpb.Error {
	all := slices.Clone(g.Failures)
	slices.SortStableFunc(all, func(x, y job.ItemError) int { return cmp.Compare(y.N, x.N) })
	sum := &fsmpb.Error{}
	others := g.Dead - g.Discarded
	var parts []string
	for i, f := range all {
		e := lease.LastError(t, j, record.TaskRef{Job: j.ID, Step: step, Shard: f.Shard})
		if i == 0 {
			sum.Type = e.GetType()
		}
		others -= f.N
		parts = append(parts, refusal.Truncate(cmp.Or(e.GetMessage(), e.GetType()), maxFailureText))
		if len(all) > 1 {
			parts[i] += fmt.Sprintf(" (%d)", f.N)
		}
	}
	if others > 0 {
		parts = append(parts, fmt.Sprintf("other errors (%d)", others))
	}
	sum.Message = fmt.Sprintf("%d of %d items failed: %s", g.Dead-g.Discarded, g.Total, strings.Join(parts, "; "))
	return sum
}

// resetFailedItems has the items of a retried job that ended without a result run again.
func resetFailedItems(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	g.ItemRetries = job.ItemRetries{Left: uint64(len(t.TaskRefs(j.ID, step)))}
	t.Spend(txn.KeyCost * int(g.Left))
	g.Dead = g.Discarded
}

// NextRetriedItem makes the next of these items runnable, which is at the head of its lane.
func NextRetriedItem(t *txn.Tx, j *job.Job, step uint32, g *job.Group) (ref record.TaskRef, tk *job.Task) {
	if len(g.Page) == 0 {
		g.Page = nextPage(t, j, step, g)
	}
	ref = record.TaskRef{Job: j.ID, Step: step, Shard: g.Page[0]}
	g.Page = g.Page[1:]
	tk = t.Task(j, ref)
	tk.Attempts, tk.Crashes, tk.FirstLeaseMS, tk.Part = 0, 0, 0, g.Part
	tk.SetState(ref, record.TaskPending)
	g.Left--
	g.From = ref.Shard + 1
	if g.Left == 0 {
		g.From = 0 // encode may leave it out: a replica that restarts would not have it
	}
	g.Live++
	g.Dirty = true
	if g.Waiting() == 0 || g.Live >= g.MaxParallel(&j.Plan.Steps[step]) {
		lease.DequeueGroup(t, j, step, g)
	}
	return ref, tk
}

// retryPage is how many shards NextRetriedItem looks up at once.
const retryPage = 1024

// nextPage finds the next records from g.from on.
func nextPage(t *txn.Tx, j *job.Job, step uint32, g *job.Group) []uint64 {
	refs := t.TaskPage(record.TaskRef{Job: j.ID, Step: step, Shard: g.From}, retryPage)
	shards := make([]uint64, len(refs))
	for i, ref := range refs {
		shards[i] = ref.Shard
	}
	return shards
}
