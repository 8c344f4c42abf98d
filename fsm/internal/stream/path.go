package stream

import (
	"encoding/binary"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A path leads from the job of a stream to a task that appends to it: it has a segment for each
// child job on the way, and then one for the task. A job ID would not do. When a retry replaces a
// child, the values of its descendants must be found, although they may have been purged. Their
// paths share a prefix.

// segment identifies a task or a child job within its job, over all runs.
type segment struct {
	run         uint64 // how often the graph had continued as new
	step        uint64
	functionRun uint64 // likewise for a durable function
	shard       uint64 // in a function: the entry of a call, or 0 for the function itself
	epoch       uint64 // how often a retry had started the step clean; 0 in a function
}

func segmentOf(t *txn.Tx, j *job.Job, ref record.TaskRef) segment {
	t.Spend(2 * txn.KeyCost)
	p := segment{run: runOf(t, j), step: uint64(ref.Step), shard: ref.Shard}
	if isFunction(j, ref.Step) {
		p.functionRun = job.ReadJournal(t, j.Ref(ref.Step)).Run
	} else {
		p.epoch = uint64(j.Steps[ref.Step].Epoch)
	}
	return p
}

func runOf(t *txn.Tx, j *job.Job) uint64 {
	if j.Plan.Graph.Again == nil {
		return 0
	}
	return job.ReadRunInfo(t, j.ID).Number
}

func isFunction(j *job.Job, step uint32) bool { return j.Plan.Steps[step].Step.Function() }

// nextEntry returns origin.entry for the values that a task appends now.
func nextEntry(t *txn.Tx, j *job.Job, ref record.TaskRef) uint64 {
	if !isFunction(j, ref.Step) {
		return 0
	}
	return job.ReadJournal(t, ref).Count + 1
}

func (p segment) path() string { return p.anyEpoch() + pathOf(p.epoch) }

func (p segment) anyEpoch() string { return pathOf(p.run, p.step, p.functionRun, p.shard) }

func pathOf(numbers ...uint64) string {
	var b []byte
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	return string(b)
}

func firstSegment(path string) segment {
	d := record.Decoder{Rest: []byte(path)}
	return segment{run: d.Uint(), step: d.Uint(), functionRun: d.Uint(), shard: d.Uint(), epoch: d.Uint()}
}

// parentOf returns nil for a top-level job. A child that is detached, or that its parent has
// replaced or left behind in an earlier run, has no segment there, and so counts as one.
func parentOf(t *txn.Tx, j *job.Job) *job.Job {
	t.Spend(txn.KeyCost)
	parent, _ := workflow.Parent(t, j)
	return workflow.UnlessDetached(parent, j)
}

// lineageOf returns j, and then its ancestors up to its top-level job.
func lineageOf(t *txn.Tx, j *job.Job) (lineage []*job.Job) {
	for ; j != nil; j = parentOf(t, j) {
		lineage = append(lineage, j)
	}
	return lineage
}

// targetsOf returns the first job of a lineage, and then its top-level job if that is another one.
func targetsOf(t *txn.Tx, lineage []*job.Job) []*target {
	j := lineage[0]
	targets := []*target{open(t, j, "")}
	top := j
	path := ""
	for _, parent := range lineage[1:] {
		at, _ := top.PlaceInParent()
		path = segmentOf(t, parent, at).path() + path
		top = parent
	}
	if top != j {
		targets = append(targets, open(t, top, path))
	}
	return targets
}
