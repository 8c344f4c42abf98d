package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// activateMap begins a map step: it counts the items of its list and puts the group, one object
// however many items there are, into its lane. Folds over the map that wait for nothing else begin
// with it, so that they fold as results land.
func (t *Tx) activateMap(j *Job, sp *StepPlan, ref record.TaskRef) {
	g := t.Group(j, ref.Step)
	if g != nil {
		t.activateStreams(j, ref.Step)
		t.resumeGroup(j, sp, ref, g)
		return
	}
	total, err := t.count(j, &sp.Step.Input)
	if err != nil {
		t.badInput(j, ref, err)
		return
	}
	g = t.newGroup(j, ref.Step, &Group{Total: total, Limit: total})
	t.restoreTuning(j, ref.Step, g)
	t.activateStreams(j, ref.Step)
	if total == 0 {
		t.stepDone(j, ref.Step)
		return
	}
	j.Steps[ref.Step].set(ref, record.TaskPending)
	t.queueGroup(j, ref.Step, g)
	t.pending(j, sp, int64(total))
}

// streamsMax bounds the folds that take a map's results as they land: each of them costs something with every item. Where there are
// more, those above it begin when the map is done, as other steps do.
const streamsMax = 16

// activateStreams begins the folds that take a map's results as they land.
func (t *Tx) activateStreams(j *Job, step uint32) {
	n := 0
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(step)) {
		if !t.streams(j, uint32(d)) || j.Steps[d].State != record.TaskBlocked {
			continue
		}
		if n++; n > streamsMax && t.Since(VersionEntryCost) && t.Group(j, uint32(d)) == nil { // one that has begun goes on
			continue
		}
		if t.Since(VersionRerun) && !t.mayStream(j, step, uint32(d)) {
			continue
		}
		t.activateFold(j, &j.Plan.Steps[d], j.Ref(uint32(d)))
	}
}

// mayStream reports whether a fold can start together with its map. A fold without a group would
// miss the items that a resumed map has already finished, so it waits for the whole map.
func (t *Tx) mayStream(j *Job, mapStep, fold uint32) bool {
	g := t.Group(j, mapStep)
	return !j.needless(fold) && (t.Group(j, fold) != nil || g.Ok+g.Dead == 0)
}

// skipStreams skips the folds that were running over a map that was skipped: their remaining
// inputs will never arrive.
func (t *Tx) skipStreams(j *Job, step uint32) {
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(step)) {
		s := j.Steps[d].State
		if !j.State.Ended() && t.streams(j, uint32(d)) && (s == record.TaskPending || s == record.TaskStarted) {
			t.callOffStep(j, uint32(d))
		}
	}
}

// streams reports whether a step is a fold that takes a map's results as they land.
func (t *Tx) streams(j *Job, step uint32) bool {
	return j.Plan.Graph.Streams(dag.StepID(step)) && len(j.Plan.Graph.Dependencies(dag.StepID(step))) == 1
}

// activateFold begins a fold step. Over a map its leaves come one by one (arrived); over a stored list
// a cursor makes the leaf nodes, as in a map.
func (t *Tx) activateFold(j *Job, sp *StepPlan, ref record.TaskRef) {
	t.stopBefore(j, ref.Step) // activateStreams comes here by itself
	s := &j.Steps[ref.Step]
	if g := t.Group(j, ref.Step); g != nil {
		t.resumeGroup(j, sp, ref, g)
		return
	}
	g := &Group{}
	if t.streams(j, ref.Step) && j.Steps[sp.Step.Input.StepID()].State != record.TaskSuccess {
		g.Total = t.Group(j, uint32(sp.Step.Input.StepID())).Total
	} else {
		n, err := t.count(j, &sp.Step.Input)
		if err != nil {
			t.badInput(j, ref, err)
			return
		}
		g.Total = n
		if n > 0 {
			g.Limit = g.Tree(&sp.Opts).Width(1)
		}
	}
	t.newGroup(j, ref.Step, g)
	s.set(ref, record.TaskPending)
	j.touch(ref.Step)
	switch {
	case g.Total == 0:
		t.makeNode(j, sp, ref, g, dag.Node{Level: 1})
	case g.Limit > 0:
		t.queueGroup(j, ref.Step, g)
		t.pending(j, sp, int64(g.Limit))
	}
}

func (t *Tx) newGroup(j *Job, step uint32, g *Group) *Group {
	t.Group(j, step) // makes room
	g.Seq = t.NextSeq()
	g.dirty = true
	j.groups[step] = g
	return g
}

// resumeGroup goes on with the group of a retried job: canceled tasks and the one that failed run again.
func (t *Tx) resumeGroup(j *Job, sp *StepPlan, ref record.TaskRef, g *Group) {
	j.Steps[ref.Step].set(ref, record.TaskPending)
	j.touch(ref.Step)
	g.dirty = true
	if sp.Opts.RunAll {
		t.runAgain(j, ref.Step, g)
	}
	if w := g.Waiting(); w > 0 {
		t.pending(j, sp, int64(w))
	}
	if !sp.Opts.RunAll {
		fatal := j.FailedAt
		if t.Since(VersionRerun) {
			fatal = t.fatalTask(j, ref.Step, g)
		}
		t.eachTask(j.ID, ref.Step, func(r record.TaskRef, tk *Task) {
			if tk.State == record.TaskCanceled || tk.State == record.TaskExpired || r == fatal {
				tk.Attempts, tk.Crashes, tk.since = 0, 0, 0
				g.Live++
				t.runnable(j, r, tk)
			}
		})
	}
	t.queueGroup(j, ref.Step, g)
	t.groupDone(j, ref.Step, g)
}

// queueGroup puts the group's cursor into its lane when it has shards to make and room for them.
func (t *Tx) queueGroup(j *Job, step uint32, g *Group) {
	sp := &j.Plan.Steps[step]
	if g.Queued || j.State == record.JobPaused || g.Waiting() == 0 || g.Live >= g.MaxParallel(sp) {
		return
	}
	g.Queued, g.dirty = true, true
	ref := record.TaskRef{Job: j.ID, Step: step, Shard: GroupShard}
	p := t.partitionOf(j, ref)
	g.Part = p.number()
	t.enqueue(j, ref, g.Seq, p, 0)
}

func (t *Tx) unqueueGroup(j *Job, step uint32, g *Group) {
	if g.Queued {
		g.Queued, g.dirty = false, true
		t.dequeue(j, record.TaskRef{Job: j.ID, Step: step, Shard: GroupShard}, g.Seq, g.Part, 0)
	}
}

// chunkMax bounds an item that chunk makes of others, in bytes: four of the largest values.
const chunkMax = 4 * BlobMax

// nextShard makes the record of the next shard of a group that is at the head of its lane, and
// returns its input, nil when it is large. ok is false when the input list turned out to be damaged: the job has failed.
func (t *Tx) nextShard(j *Job, step uint32, g *Group) (ref record.TaskRef, tk *Task, input []byte, ok bool) {
	sp := &j.Plan.Steps[step]
	l, err := t.list(j, step)
	if err == nil {
		var more bool
		tk = &Task{cursor: g.cursor, Part: g.Part}
		most := uint64(0)
		if t.Since(VersionEntryCost) {
			most = chunkMax
		}
		if input, g.cursor, more, err = l.Pass(g.cursor, InlineMax, most); err == nil && !more {
			err = dag.ErrNotList
		}
		t.Spend(int(l.Taken() / ReadPerCost))
	}
	if err != nil {
		t.fail(j, j.Ref(step), &fsmpb.Error{Type: "fanfold.BadInput", Message: err.Error()})
		return ref, nil, nil, false
	}
	shard := g.Next
	if sp.Step.Kind == dag.StepFold {
		shard = dag.Node{Level: 1, Index: g.Next}.Shard()
	}
	ref = record.TaskRef{Job: j.ID, Step: step, Shard: shard}
	g.Next++
	g.Live++
	g.dirty = true
	t.newTask(ref, tk).set(ref, record.TaskPending)
	if g.Waiting() == 0 || g.Live >= g.MaxParallel(sp) {
		t.unqueueGroup(j, step, g)
	}
	return ref, tk, input, true
}

// shardDone counts a shard or node that succeeded, and tells the folds that wait for it.
func (t *Tx) shardDone(j *Job, ref record.TaskRef) {
	g := t.Group(j, ref.Step)
	g.Ok++
	t.shardLeft(j, ref, g)
	t.dropTask(ref)
	t.arrived(j, ref)
	t.groupDone(j, ref.Step, g)
}

// shardLeft counts a task out of its group's live ones.
func (t *Tx) shardLeft(j *Job, ref record.TaskRef, g *Group) {
	g.Live--
	g.dirty = true
	t.queueGroup(j, ref.Step, g)
}

// groupDone ends the step when nothing of its group is left to do.
func (t *Tx) groupDone(j *Job, step uint32, g *Group) {
	sp := &j.Plan.Steps[step]
	if j.State.Ended() || j.Steps[step].State.Ended() {
		return
	}
	if sp.hasEnough(g) {
		t.cancelGroup(j, step, g, causeNotNeeded)
		t.stepDone(j, step)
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
	t.lookNoMore(j, step, g)
	if sp.Opts.RunAll && g.Dead > g.Discarded {
		t.itemsFailed(j, step, g)
		return
	}
	t.stepDone(j, step)
}

// arrived tells whoever folds over a shard or node that it is there (or, dead and tolerated, will
// never be): the node whose last child it is becomes a task.
func (t *Tx) arrived(j *Job, ref record.TaskRef) {
	if j.Plan.Steps[ref.Step].Step.Kind == dag.StepFold {
		t.childDone(j, ref.Step, dag.NodeOf(ref.Shard))
		return
	}
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(ref.Step)) {
		if j.Steps[d].State != record.TaskBlocked && t.streams(j, uint32(d)) {
			t.childDone(j, uint32(d), dag.Node{Level: 0, Index: ref.Shard})
		}
	}
}

func (t *Tx) childDone(j *Job, step uint32, child dag.Node) { t.childrenDone(j, step, child, 1) }

// childrenDone counts n children of one node of a fold, from the given one on; level 0 are the leaves.
func (t *Tx) childrenDone(j *Job, step uint32, child dag.Node, n uint32) {
	sp, g := &j.Plan.Steps[step], t.Group(j, step)
	if g == nil {
		return
	}
	if j.Steps[step].State.Ended() {
		t.markStep(j, step, markMissedItems)
		return
	}
	tree := g.Tree(&sp.Opts)
	if child.Level >= tree.Levels() {
		return // the root
	}
	parent := dag.Node{Level: child.Level + 1, Index: child.Index / uint64(sp.Opts.FanIn)}
	key := record.KeyNode(record.TaskRef{Job: j.ID, Step: step, Shard: parent.Shard()})
	_, missing := tree.Children(parent)
	if b := t.Get(key); b != nil {
		missing = uint32(record.DecodeCount("fold node", b))
	}
	if missing -= n; missing > 0 {
		t.Set(key, record.EncodeCount(uint64(missing)))
		return
	}
	t.Del(key)
	t.makeNode(j, sp, j.Ref(step), g, parent)
}

// makeNode makes a fold's node a task: its children are there.
func (t *Tx) makeNode(j *Job, sp *StepPlan, step record.TaskRef, g *Group, n dag.Node) {
	ref := step
	ref.Shard = n.Shard()
	g.Live++
	g.dirty = true
	tk := t.newTask(ref, &Task{})
	t.runnable(j, ref, tk)
}

// badInput fails a job because a step's input is no list.
func (t *Tx) badInput(j *Job, ref record.TaskRef, err error) {
	t.markStep(j, ref.Step, markBegan)
	t.fail(j, ref, &fsmpb.Error{
		Type:    "fanfold.BadInput",
		Message: "step " + j.Plan.Steps[ref.Step].Step.Name + t.StoredText(" needs a list: ", " goes over a list: ") + err.Error(),
	})
}
