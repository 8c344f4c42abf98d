package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// activateMap starts a map step, or resumes it after a retry. It counts the input list and enqueues
// one group that stands for all items. Streaming folds over the map start with it.
func activateMap(t *txn.Tx, j *job.Job, sp *job.StepPlan, ref record.TaskRef) {
	g := t.Group(j, ref.Step)
	if g != nil {
		activateStreamingFolds(t, j, ref.Step)
		resumeGroup(t, j, sp, ref, g)
		return
	}
	total, err := payload.CountList(t, j, &sp.Step.Input)
	if err != nil {
		failBadInput(t, j, ref, err)
		return
	}
	g = newGroup(t, j, ref.Step, &job.Group{Total: total, Limit: total})
	restoreOverrides(t, j, ref.Step, g)
	activateStreamingFolds(t, j, ref.Step)
	if total == 0 {
		StepDone(t, j, ref.Step)
		return
	}
	j.Steps[ref.Step].SetState(ref, record.TaskPending)
	lease.EnqueueGroup(t, j, ref.Step, g)
	lease.AddPending(t, j, sp, int64(total))
}

// maxStreamingFolds limits the streaming folds of one map, because each adds work to every item.
// Further folds start when the map is done, like other steps.
const maxStreamingFolds = 16

// activateStreamingFolds starts the streaming folds over a map.
func activateStreamingFolds(t *txn.Tx, j *job.Job, step uint32) {
	n := 0
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(step)) {
		if !IsStreamingFold(t, j, uint32(d)) || j.Steps[d].State != record.TaskBlocked {
			continue
		}
		n++
		// The limit does not apply to a fold that had started before a retry.
		if n > maxStreamingFolds && t.Since(meta.VersionEntryCost) && t.Group(j, uint32(d)) == nil {
			continue
		}
		if t.Since(meta.VersionRerun) && !mayStartWithMap(t, j, step, uint32(d)) {
			continue
		}
		offerPlace(j, d, j.Steps[step].Place)
		activateFold(t, j, &j.Plan.Steps[d], j.Ref(uint32(d)))
	}
}

// mayStartWithMap reports whether a fold can start together with its map. A fold without a group
// would miss the items that a resumed map has already finished, so it waits for the whole map.
func mayStartWithMap(t *txn.Tx, j *job.Job, mapStep, fold uint32) bool {
	g := t.Group(j, mapStep)
	return !j.LostRace(fold) && (t.Group(j, fold) != nil || g.Ok+g.Dead == 0)
}

// skipStreamingFolds skips the folds that were running over a map that was skipped: their remaining
// inputs will never arrive.
func skipStreamingFolds(t *txn.Tx, j *job.Job, step uint32) {
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(step)) {
		s := j.Steps[d].State
		running := s == record.TaskPending || s == record.TaskStarted
		if !j.State.Ended() && IsStreamingFold(t, j, uint32(d)) && running {
			CancelAndSkipStep(t, j, uint32(d))
		}
	}
}

// IsStreamingFold reports whether a step is a fold that depends only on a map, and consumes the
// map's results as they arrive.
func IsStreamingFold(t *txn.Tx, j *job.Job, step uint32) bool {
	return j.Plan.Graph.Streams(dag.StepID(step)) && len(j.Plan.Graph.Dependencies(dag.StepID(step))) == 1
}

// activateFold starts a fold step, or resumes it after a retry. A streaming fold gets its leaves
// one by one from NotifyFolds. A fold over a complete list enqueues a group, whose cursor creates
// the lowest level of nodes as a map's cursor creates items.
func activateFold(t *txn.Tx, j *job.Job, sp *job.StepPlan, ref record.TaskRef) {
	pauseIfRequested(t, j, ref.Step) // needed because activateStreamingFolds bypasses Activate
	s := &j.Steps[ref.Step]
	if g := t.Group(j, ref.Step); g != nil {
		resumeGroup(t, j, sp, ref, g)
		return
	}
	g := &job.Group{}
	if IsStreamingFold(t, j, ref.Step) && j.Steps[sp.Step.Input.StepID()].State != record.TaskSuccess {
		g.Total = t.Group(j, uint32(sp.Step.Input.StepID())).Total
	} else {
		n, err := payload.CountList(t, j, &sp.Step.Input)
		if err != nil {
			failBadInput(t, j, ref, err)
			return
		}
		g.Total = n
		if n > 0 {
			g.Limit = g.Tree(&sp.Opts).Width(1)
		}
	}
	newGroup(t, j, ref.Step, g)
	s.SetState(ref, record.TaskPending)
	j.Touch(ref.Step)
	switch {
	case g.Total == 0:
		makeNode(t, j, sp, ref, g, dag.Node{Level: 1})
	case g.Limit > 0:
		lease.EnqueueGroup(t, j, ref.Step, g)
		lease.AddPending(t, j, sp, int64(g.Limit))
	}
}

func newGroup(t *txn.Tx, j *job.Job, step uint32, g *job.Group) *job.Group {
	t.Group(j, step) // allocates j.Groups
	g.Seq = lease.TakePlace(t, j, step)
	if j.Plan.Steps[step].Step.Kind == dag.StepMap {
		countItems(j, step, g.Total)
	}
	g.Dirty = true
	j.Groups[step] = g
	return g
}

// MaxChunkBytes limits the size of one item of a chunked list, which combines several items of
// another list.
const MaxChunkBytes = 4 * job.MaxBlob

// NextShard creates the next task of a map or fold whose group is at the head of its lane. The task
// is PENDING and in no lane. input is nil if it exceeds job.MaxInline. If the input list turns out
// to be invalid, NextShard fails the step and returns false.
func NextShard(t *txn.Tx, j *job.Job, step uint32, g *job.Group) (ref record.TaskRef, tk *job.Task, input []byte, ok bool) {
	sp := &j.Plan.Steps[step]
	l, err := payload.OpenList(t, j, step)
	if err == nil {
		var more bool
		tk = &job.Task{ListCursor: g.Cursor, Part: g.Part}
		maxChunk := uint64(0)
		if t.Since(meta.VersionEntryCost) {
			maxChunk = MaxChunkBytes
		}
		input, g.Cursor, more, err = l.Pass(g.Cursor, job.MaxInline, maxChunk)
		if err == nil && !more {
			err = dag.ErrNotList
		}
		t.Spend(int(l.Taken() / txn.ReadBytesPerCost))
	}
	if err != nil {
		failStep(t, j, j.Ref(step), &fsmpb.Error{Type: "fanfold.BadInput", Message: err.Error()})
		return ref, nil, nil, false
	}
	shard := g.Next
	if sp.Step.Kind == dag.StepFold {
		shard = dag.Node{Level: 1, Index: g.Next}.Shard()
	}
	ref = record.TaskRef{Job: j.ID, Step: step, Shard: shard}
	g.Next++
	g.Live++
	g.Dirty = true
	t.NewTask(ref, tk).SetState(ref, record.TaskPending)
	if g.Waiting() == 0 || g.Live >= g.MaxParallel(sp) {
		lease.DequeueGroup(t, j, step, g)
	}
	return ref, tk, input, true
}

// ShardDone handles the success of a map item or fold node: it deletes the task's record, notifies
// the folds that consume its result, and finishes the step if nothing is left.
func ShardDone(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	g := t.Group(j, ref.Step)
	g.Ok++
	RemoveLiveTask(t, j, ref, g)
	t.DropTask(ref)
	NotifyFolds(t, j, ref)
	FinishGroupIfDone(t, j, ref.Step, g)
}

// RemoveLiveTask decrements a group's count of live tasks. That may bring the group below its
// parallelism limit, and so back into its lane.
func RemoveLiveTask(t *txn.Tx, j *job.Job, ref record.TaskRef, g *job.Group) {
	g.Live--
	g.Dirty = true
	lease.EnqueueGroup(t, j, ref.Step, g)
}

// FinishGroupIfDone finishes a map or fold step that has no work left, or a map that has all the
// results that it needs. A RunAll map with dead items fails at this point.
func FinishGroupIfDone(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	sp := &j.Plan.Steps[step]
	if j.State.Ended() || j.Steps[step].State.Ended() {
		return
	}
	if sp.HasEnough(g) {
		lease.CancelGroup(t, j, step, g, job.CauseNotNeeded)
		StepDone(t, j, step)
		return
	}
	if g.Live > 0 || g.Waiting() > 0 {
		return
	}
	if sp.Step.Kind == dag.StepFold {
		root := g.Tree(&sp.Opts).Root()
		if j.ResultOf(t, record.TaskRef{Job: j.ID, Step: step, Shard: root.Shard()}) == nil {
			return
		}
	}
	lease.ClearSpeculationTimer(t, j, step, g)
	if sp.Opts.RunAll && g.Dead > g.Discarded {
		failMap(t, j, step, g)
		return
	}
	StepDone(t, j, step)
}

// NotifyFolds tells the folds that consume a map item or fold node that it has finished, with a
// result or as a tolerated failure.
func NotifyFolds(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if j.Plan.Steps[ref.Step].Step.Kind == dag.StepFold {
		foldInputDone(t, j, ref.Step, dag.NodeOf(ref.Shard))
		return
	}
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(ref.Step)) {
		if j.Steps[d].State != record.TaskBlocked && IsStreamingFold(t, j, uint32(d)) {
			foldInputDone(t, j, uint32(d), dag.Node{Level: 0, Index: ref.Shard})
		}
	}
}

func foldInputDone(t *txn.Tx, j *job.Job, step uint32, child dag.Node) {
	FoldInputsDone(t, j, step, child, 1)
}

// FoldInputsDone counts n finished inputs of one fold node, starting at child. Level 0 of the tree
// is the leaves. When all of its inputs have finished, the node becomes a task.
func FoldInputsDone(t *txn.Tx, j *job.Job, step uint32, child dag.Node, n uint32) {
	sp, g := &j.Plan.Steps[step], t.Group(j, step)
	if g == nil {
		return
	}
	if j.Steps[step].State.Ended() {
		t.MarkStep(j, step, job.MarkMissedItems)
		return
	}
	tree := g.Tree(&sp.Opts)
	if child.Level >= tree.Levels() {
		return // the root has no parent
	}
	parent := dag.Node{Level: child.Level + 1, Index: child.Index / uint64(sp.Opts.FanIn)}
	key := record.KeyNode(record.TaskRef{Job: j.ID, Step: step, Shard: parent.Shard()})
	_, missing := tree.Children(parent)
	if b := t.Get(key); b != nil {
		missing = uint32(record.DecodeCount("fold node", b))
	}
	missing -= n
	if missing > 0 {
		t.Set(key, record.EncodeCount(uint64(missing)))
		return
	}
	t.Del(key)
	makeNode(t, j, sp, j.Ref(step), g, parent)
}

// makeNode creates and enqueues the task of a fold node whose inputs have all finished.
func makeNode(t *txn.Tx, j *job.Job, sp *job.StepPlan, step record.TaskRef, g *job.Group, n dag.Node) {
	ref := step
	ref.Shard = n.Shard()
	g.Live++
	g.Dirty = true
	tk := t.NewTask(ref, &job.Task{})
	lease.MakePending(t, j, ref, tk)
}

// failBadInput fails a map or fold step whose input is not a list.
func failBadInput(t *txn.Tx, j *job.Job, ref record.TaskRef, err error) {
	t.MarkStep(j, ref.Step, job.MarkBegan)
	failStep(t, j, ref, &fsmpb.Error{
		Type:    "fanfold.BadInput",
		Message: "step " + j.Plan.Steps[ref.Step].Step.Name + t.StoredText(" needs a list: ", " goes over a list: ") + err.Error(),
	})
}
