package view

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// overlapLimits finds the stored limits that forbid overlap.
type overlapLimits struct {
	v      View
	loaded bool
	limits []*dispatch.Limit
}

// forbid reports whether one of the limits applies to a lease.
func (r *overlapLimits) forbid(l *dispatch.Lease) bool {
	if !r.loaded {
		r.loaded = true
		for k, b := range r.v.Disk.ScanTag(record.TagLimit) {
			if limit := dispatch.DecodeLimit(record.BigEndian.Uint32(k[1:]), b); limit.ForbidsOverlap() {
				r.limits = append(r.limits, limit)
			}
		}
	}
	if len(r.limits) == 0 {
		return false
	}
	queue := dispatch.DecodeQueue(l.Queue, r.v.Disk.MustGet(record.KeyQueue(l.Queue)))
	kind := dispatch.DecodeKind(l.Kind, r.v.Disk.MustGet(record.KeyKind(l.Kind)))
	return slices.ContainsFunc(r.limits, func(limit *dispatch.Limit) bool { return limit.Bounds(queue, kind) })
}

// mayOverlap gives txn.Grant.MayOverlap for a task that no limit restricts.
func (v View) mayOverlap(j *job.Job, g *dag.Graph, step uint32) bool {
	return v.State.Version >= meta.VersionSilence && !j.Exclusive(v.Disk, g, step, v.jobWithGraph)
}

func (v View) jobWithGraph(id record.JobID) (*job.Job, *dag.Graph) {
	if j := job.ReadJob(v.Disk, id); j != nil && !j.Purged {
		return j, v.StoredGraph(j.Graph)
	}
	return nil, nil
}
