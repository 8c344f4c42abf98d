package kernel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// A stretch is consecutive items of a map that a session is granted together, to wait in its worker: tasks so short that the way there
// and back would take longer than they do (slotGroup.Prefetch). Each is a task with a lease of its own, and stored as such. But as long as
// nobody asks for one of them alone, they are one object in memory, are one message to the worker, and end by one command.
//
// The naive way, a task, a lease, a grant and a report for each of a million items, takes three times as long.
//
// What an entry does is the same whether a replica has a stretch or, after a restart, only its items. So whoever looks for a task or a
// lease and does not find it takes the stretch apart first (loosen), and the end of a stretch does what the ends of its items would.
type stretch struct {
	ref     record.TaskRef // of the first item
	fence   record.Fence   // of the first; those of the others follow
	cursors []dag.Cursor   // where each item is in the map's list
	s       *Session
	queue   uint32
	kind    uint32
	granted int64 // unix ms
	stored  bool  // Pebble has the records of its items
	over    bool  // it has ended, or was taken apart
}

// StretchPart is how many stretches a session's room beyond its slots is for, at least: one is reported while others are worked on.
var StretchPart uint32 = 8 // a variable for tests

const (
	// stretchMost bounds the items of a stretch.
	stretchMost = 128
	// stretchBytes ends a stretch whose inputs are larger together.
	stretchBytes = 64 << 10
)

func (x *stretch) len() int { return len(x.cursors) }

func (x *stretch) refOf(i int) record.TaskRef {
	r := x.ref
	r.Shard += uint64(i)
	return r
}

func (x *stretch) fenceOf(i int) record.Fence {
	f := x.fence
	f.Pos += uint32(i)
	return f
}

func (x *stretch) lease(i int) *Lease {
	return &Lease{Ref: x.refOf(i), Queue: x.queue, Kind: x.kind, GrantedMS: x.granted, stored: x.stored}
}

func (x *stretch) task(i int) *Task {
	return &Task{State: record.TaskStarted, Session: x.s.ID, Fence: x.fenceOf(i), cursor: x.cursors[i]}
}

// inStretches reports whether a step's items may go in stretches: no time limit is kept for each, and nothing asks how long one took.
func (sp *StepPlan) inStretches() bool {
	o := &sp.Opts
	return sp.Step.Kind == dag.StepMap && attemptLimit(o) == 0 && o.HeartbeatMS == 0 && sp.Retry.DeadlineMS == 0 && !o.CopySlow && !o.Partial()
}

// grantStretch grants a session items of the map at the head of a lane, as many as may wait in it, and reports whether it did. What fills slots,
// and all that limits and partitions have a say in, goes one by one.
func (t *Tx) grantStretch(q *Queue, j *Job, head item, g *slotGroup) bool {
	if head.ref.Shard != GroupShard || g.s.Shared > 0 || g.idle() > 0 || len(q.parts) > 0 || t.M.taskLimits > 0 || !t.Since(VersionItems) {
		return false
	}
	step := head.ref.Step
	sp, of := &j.Plan.Steps[step], t.Group(j, step)
	most := min(uint64(max(g.Prefetch/StretchPart, 1)), stretchMost, uint64(g.free()), of.Limit-of.Next, uint64(of.MaxParallel(sp)-of.Live), uint64(grantMax-t.granted()))
	if most < 2 || of.Left > 0 || !sp.inStretches() {
		return false
	}
	l, err := t.list(j, step)
	if err != nil {
		return false // the next grant says what is wrong with it
	}
	x := &stretch{ref: record.TaskRef{Job: j.ID, Step: step, Shard: of.Next}, fence: record.Fence{Index: t.Index, Pos: t.pos}, s: g.s, queue: q.ID, kind: sp.kind, granted: t.Now,
		cursors: make([]dag.Cursor, 0, most)}
	inputs := make([][]byte, 0, most)
	for size := 0; len(inputs) < int(most) && size < stretchBytes; {
		input, next, more, err := l.Pass(of.cursor, InlineMax, chunkMax)
		t.Spend(int(l.Taken() / ReadPerCost))
		if err != nil || !more || input == nil {
			break // as above; a large one goes alone
		}
		x.cursors, inputs = append(x.cursors, of.cursor), append(inputs, input)
		of.cursor = next
		size += len(input)
	}
	n := uint32(len(inputs))
	if n == 0 {
		return false
	}
	t.Spend(grantCost * int(n))
	t.pos += n
	of.Next += uint64(n)
	of.Live += n
	if of.Waiting() == 0 || of.Live >= of.MaxParallel(sp) {
		t.unqueueGroup(j, step, of)
	}
	t.pending(j, sp, -int64(n))
	t.stepStarted(j, x.ref)
	of.Held += n - 1
	t.Saw(j)
	t.M.features.JobGranted(t, j)

	t.M.leases += int(n)
	g.used += n
	q.Started += uint64(n)
	q.begun += uint64(n)
	t.meterStart(j, x.ref, n)
	t.M.Names.TouchQueue(q)
	t.M.State.Grants += uint64(n)
	t.M.keepStretch(x)
	t.stretches = append(t.stretches, x)

	gr := t.grantOf(j, x.ref, x.task(0))
	gr.Input, gr.Items = inputs[0], inputs[1:]
	t.Result.Grants = append(t.Result.Grants, gr)
	t.extra += len(gr.Items)
	return true
}

// granted is how many leases this entry has given.
func (t *Tx) granted() int { return len(t.Result.Grants) + t.extra }

func (m *Machine) keepStretch(x *stretch) {
	step := record.TaskRef{Job: x.ref.Job, Step: x.ref.Step}
	all := m.stretches[step]
	i, _ := findStretch(all, x.ref.Shard)
	m.stretches[step] = slices.Insert(all, i, x)
}

func findStretch(all []*stretch, shard uint64) (int, bool) {
	return slices.BinarySearchFunc(all, shard, func(x *stretch, shard uint64) int {
		if x.ref.Shard <= shard && shard < x.ref.Shard+uint64(x.len()) {
			return 0
		}
		return cmp.Compare(x.ref.Shard, shard)
	})
}

// stretchOf finds the stretch that an item is in; nil: it is in none.
func (m *Machine) stretchOf(ref record.TaskRef) *stretch {
	if len(m.stretches) == 0 {
		return nil
	}
	all := m.stretches[record.TaskRef{Job: ref.Job, Step: ref.Step}]
	if i, ok := findStretch(all, ref.Shard); ok {
		return all[i]
	}
	return nil
}

// leaseAt finds a lease, one in a stretch too, or nil.
func (m *Machine) leaseAt(session uint64, f record.Fence, ref record.TaskRef) *Lease {
	if x := m.stretchOf(ref); x != nil {
		if i := int(ref.Shard - x.ref.Shard); x.s.ID == session && x.fenceOf(i) == f {
			return x.lease(i)
		}
		return nil
	}
	if s := m.sessions[session]; s != nil && s.leases[f] != nil && s.leases[f].Ref == ref {
		return s.leases[f]
	}
	return nil
}

// forgetStretch takes a stretch out of memory.
func (m *Machine) forgetStretch(x *stretch) {
	x.over = true
	step := record.TaskRef{Job: x.ref.Job, Step: x.ref.Step}
	all := m.stretches[step]
	if len(all) == 1 {
		delete(m.stretches, step)
		return
	}
	i, _ := findStretch(all, x.ref.Shard)
	m.stretches[step] = slices.Delete(all, i, i+1)
}

// loosen makes of a stretch what its items would be if they had been granted one by one.
func (t *Tx) loosen(x *stretch) {
	t.M.forgetStretch(x)
	t.M.Did.Visits += x.len()
	for i := range x.cursors {
		l := x.lease(i)
		x.s.leases[x.fenceOf(i)] = l
		if x.stored {
			continue
		}
		t.keepLease(x.s.ID, x.fenceOf(i), l)
		t.newTask(x.refOf(i), x.task(i)).dirty = true
	}
}

// loosenStep does it for all stretches of a map.
func (t *Tx) loosenStep(id record.JobID, step uint32) {
	for _, x := range slices.Clone(t.M.stretches[record.TaskRef{Job: id, Step: step}]) {
		t.loosen(x)
	}
}

// loosenAll does it for all that f chooses.
func (t *Tx) loosenAll(f func(*stretch) bool) {
	var all []*stretch
	// Order-independent: each range becomes its own leases and task records, at no cost to the
	// budget.
	for _, of := range t.M.stretches {
		for _, x := range of {
			if f(x) {
				all = append(all, x)
			}
		}
	}
	for _, x := range all {
		t.loosen(x)
	}
}

// flushStretches writes the items of those that came with this batch and still run.
func (t *Tx) flushStretches() {
	for _, x := range t.stretches {
		if x.over {
			continue
		}
		for i := range x.cursors {
			t.last(record.KeyTask(x.refOf(i)), encodeTask(x.task(i)))
		}
		for i := range x.cursors {
			t.last(record.KeyLease(x.s.ID, x.fenceOf(i)), encodeLease(x.lease(i)))
		}
		x.stored = true
	}
	t.stretches = t.stretches[:0]
}

// EachGrant gives every lease a grant of its own.
func EachGrant(grants []Grant) []Grant {
	if !slices.ContainsFunc(grants, func(g Grant) bool { return g.Items != nil }) {
		return grants
	}
	var all []Grant
	for _, g := range grants {
		items := g.Items
		g.Items = nil
		all = append(all, g)
		for _, in := range items {
			g.Fence.Pos++
			g.Task.Shard++
			g.Input = in
			all = append(all, g)
		}
	}
	return all
}
