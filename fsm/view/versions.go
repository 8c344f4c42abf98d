package view

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// InUse is a workflow as unfinished jobs have it, and the version of its tasks that they are bound to.
type InUse struct {
	Hash    record.GraphHash
	Graph   *dag.Graph
	Version string // "": none
	Jobs    uint64
	SinceMS int64 // when the oldest of them was submitted
}

// InUse counts the unfinished jobs of a namespace, by workflow, the youngest jobs first, until the time for it is over. whole: these are all.
func (v View) InUse(namespace, workflow string, over func() bool) (all []*InUse, whole bool, err error) {
	type key struct {
		graph   record.GraphHash
		version string
	}
	places := make(map[key]*InUse)
	next, err := v.unfinished(namespace, workflow, record.JobID{}, false, over, func(j *kernel.Job, g *dag.Graph) bool {
		k := key{j.Graph, j.Opts.GetVersion()}
		u := places[k]
		if u == nil {
			u = &InUse{Hash: j.Graph, Graph: g, Version: k.version, SinceMS: v.State.Shown(j.CreatedMS)}
			places[k], all = u, append(all, u)
		}
		u.Jobs++
		u.SinceMS = min(u.SinceMS, v.State.Shown(j.CreatedMS))
		return true
	})
	slices.SortStableFunc(all, func(a, b *InUse) int {
		return cmp.Or(cmp.Compare(a.Graph.Name, b.Graph.Name), cmp.Compare(b.SinceMS, a.SinceMS))
	})
	return all, next.IsZero(), err
}

// BoundTo lists unfinished jobs that are bound to a version of their tasks ("": to none), the youngest first, from after an id on, at most
// limit, until the time for it is over. next is where to go on; zero: these were the last.
// Ended jobs that may run again are included, or their retry would wait for workers that are gone.
func (v View) BoundTo(namespace, workflow, version string, after record.JobID, limit int, over func() bool) (ids []record.JobID, next record.JobID, err error) {
	next, err = v.unfinished(namespace, workflow, after, true, over, func(j *kernel.Job, _ *dag.Graph) bool {
		if j.Opts.GetVersion() == version {
			ids = append(ids, j.ID)
		}
		return len(ids) < limit
	})
	return ids, next, err
}

// unfinished calls f for the jobs that have not ended, the youngest ids first, until it returns false or the time is over. next is where to go
// on; zero: there are no others. rerunnable adds the ended jobs that may run again.
func (v View) unfinished(namespace, workflow string, after record.JobID, rerunnable bool, over func() bool, f func(*kernel.Job, *dag.Graph) bool) (next record.JobID, err error) {
	defer record.Catch(&err)
	it := v.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	ok := it.Last()
	if !after.IsZero() {
		ok = it.SeekLT(record.KeyJob(after))
	}
	for n := 1; ok; ok = it.Prev() {
		j := kernel.DecodeJob(record.ParseJobKey(it.Key()), it.Value())
		if (!j.State.Ended() || rerunnable) && j.Namespace == namespace {
			g := v.StoredGraph(j.Graph)
			if (workflow == "" || g.Name == workflow) && (!j.State.Ended() || kernel.MayRunAgain(v.Disk, j)) && !f(j, g) {
				return j.ID, nil
			}
		}
		if n++; n%256 == 0 && over() {
			return j.ID, nil
		}
	}
	return record.JobID{}, nil
}
