package view

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// InUse counts the unfinished jobs that share a graph and a pinned worker version.
type InUse struct {
	Hash    record.GraphHash
	Graph   *dag.Graph
	Version string // "" for jobs that are not pinned
	Jobs    uint64
	SinceMS int64 // when the oldest of them was submitted
}

// InUse groups the unfinished jobs of a namespace and workflow ("" for any) by graph and pinned
// version. It scans from the newest job, and stops early when over() returns true. The second
// result reports whether it scanned all jobs.
func (v View) InUse(namespace, workflow string, over func() bool) (all []*InUse, whole bool, err error) {
	type key struct {
		graph   record.GraphHash
		version string
	}
	groups := make(map[key]*InUse)
	next, err := v.eachUnfinished(namespace, workflow, record.JobID{}, false, over, func(j *job.Job, g *dag.Graph) bool {
		k := key{j.Graph, j.Opts.GetVersion()}
		u := groups[k]
		if u == nil {
			u = &InUse{Hash: j.Graph, Graph: g, Version: k.version, SinceMS: v.State.Shown(j.CreatedMS)}
			groups[k], all = u, append(all, u)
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

// BoundTo returns up to limit unfinished jobs that are pinned to a version ("" for those not
// pinned), newest first, starting after the given ID. It stops early when over() returns true. The
// second result is where to continue, or zero at the end.
//
// Ended jobs that may be retried are included, because otherwise their retry would wait for workers
// that are gone.
func (v View) BoundTo(
	namespace, workflow, version string, after record.JobID, limit int, over func() bool,
) (ids []record.JobID, next record.JobID, err error) {
	next, err = v.eachUnfinished(namespace, workflow, after, true, over, func(j *job.Job, _ *dag.Graph) bool {
		if j.Opts.GetVersion() == version {
			ids = append(ids, j.ID)
		}
		return len(ids) < limit
	})
	return ids, next, err
}

// eachUnfinished calls f for the unfinished jobs, newest ID first, until f returns false or over()
// returns true. It returns the ID at which to continue, or zero at the end. If rerunnable is set,
// it includes the ended jobs that may be retried.
func (v View) eachUnfinished(
	namespace, workflow string, after record.JobID, rerunnable bool, over func() bool, f func(*job.Job, *dag.Graph) bool,
) (next record.JobID, err error) {
	defer record.Catch(&err)
	read := 0
	scan := JobScan{After: after, Filter: JobFilter{Namespace: namespace, Workflow: workflow}, Over: func() bool {
		read++
		return read%256 == 0 && over()
	}}
	if !rerunnable { // otherwise a successful job counts too, if it may still be compensated
		scan.States = []record.JobState{record.JobRunning, record.JobPaused}
	}
	return v.eachJob(scan, func(j *job.Job) bool {
		return !job.MayRunAgain(v.Disk, j) || f(j, v.StoredGraph(j.Graph))
	}), nil
}
