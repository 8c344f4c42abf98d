package workflow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A map with dag.Options.RunAll continues when an item dies, and fails only when nothing is left to
// run. A dead item keeps its record, and the folds over the map keep waiting for it. When the job
// is retried, the map runs these items again before it creates new ones. At most MaxParallel of
// them run at a time, and the group's single lane entry stands for the rest.

// MaxFailedItems is the number of dead items at which a RunAll map fails at once, because canceling
// or retrying the map reads all their records. It is a variable for tests.
var MaxFailedItems = uint64(100_000)

const (
	// maxFailureKinds is how many distinct errors a map counts separately.
	maxFailureKinds = 4
	// maxFailureText limits the length of each of those errors in the step's error message.
	maxFailureText = 150
)

// ItemFailed counts a dead item of a RunAll map under its error. The map fails if it has reached
// MaxFailedItems or has nothing left to run.
func ItemFailed(t *txn.Tx, j *job.Job, ref record.TaskRef, g *job.Group, e *fsmpb.Error) {
	g.Dead++
	fingerprint := job.Fingerprint(e)
	if i := slices.IndexFunc(g.Failures, func(f job.ItemError) bool { return f.Fingerprint == fingerprint }); i >= 0 {
		g.Failures[i].N++
	} else if len(g.Failures) < maxFailureKinds {
		g.Failures = append(g.Failures, job.ItemError{Fingerprint: fingerprint, Shard: ref.Shard, N: 1})
	}
	RemoveLiveTask(t, j, ref, g)
	if g.Dead-g.Discarded >= MaxFailedItems {
		failMap(t, j, ref.Step, g)
		return
	}
	FinishGroupIfDone(t, j, ref.Step, g)
}

// failMap fails a RunAll map that has dead items. It does nothing if the job is already failing
// (DeferJobEnd), because a retry relies on the first failure.
func failMap(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	if j.Failed {
		return
	}
	at := j.Ref(step)
	lease.RecordStepError(t, at, summarizeFailures(t, j, step, g))
	FailStepOrDefer(t, j, at)
}

// summarizeFailures builds the step's error from the errors of its dead items. Its type is that of
// the most frequent one.
func summarizeFailures(t *txn.Tx, j *job.Job, step uint32, g *job.Group) *fsmpb.Error {
	all := slices.Clone(g.Failures)
	slices.SortStableFunc(all, func(x, y job.ItemError) int { return cmp.Compare(y.N, x.N) })
	sum := &fsmpb.Error{}
	others := g.Dead - g.Discarded
	var parts []string
	for i, f := range all {
		e := lease.LastError(t, j, record.TaskRef{Job: j.ID, Step: step, Shard: f.Shard})
		if i == 0 {
			sum.Type, sum.Details = e.GetType(), e.GetDetails()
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

// resetFailedItems schedules the items of a retried RunAll map that ended without a result to run
// again.
func resetFailedItems(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	g.ItemRetries = job.ItemRetries{Left: uint64(len(t.TaskRefs(j.ID, step)))}
	t.Spend(txn.KeyCost * int(g.Left))
	g.Dead = g.Discarded
}

// NextRetriedItem moves the next item that resetFailedItems has scheduled to PENDING, and returns
// it. It is called instead of NextShard while g.Left is positive.
func NextRetriedItem(t *txn.Tx, j *job.Job, step uint32, g *job.Group) (ref record.TaskRef, tk *job.Task) {
	if len(g.NextShards) == 0 {
		g.NextShards = nextRetryPage(t, j, step, g)
	}
	ref = record.TaskRef{Job: j.ID, Step: step, Shard: g.NextShards[0]}
	g.NextShards = g.NextShards[1:]
	tk = t.Task(j, ref)
	tk.Attempts, tk.Crashes, tk.FirstLeaseMS, tk.Part = 0, 0, 0, g.Part
	tk.SetState(ref, record.TaskPending)
	g.Left--
	g.From = ref.Shard + 1
	if g.Left == 0 {
		// Group.Encode may omit From when Left is 0, and memory must match what a restart would
		// load.
		g.From = 0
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

// nextRetryPage returns the shards of the step's next task records, starting at g.From.
func nextRetryPage(t *txn.Tx, j *job.Job, step uint32, g *job.Group) []uint64 {
	refs := t.TaskPage(record.TaskRef{Job: j.ID, Step: step, Shard: g.From}, retryPage)
	shards := make([]uint64, len(refs))
	for i, ref := range refs {
		shards[i] = ref.Shard
	}
	return shards
}
