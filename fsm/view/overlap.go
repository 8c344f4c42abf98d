package view

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// overlapRules gives txn.Grant.MayOverlap for the stored leases of one session.
type overlapRules struct {
	v      View
	loaded bool
	limits []*dispatch.Limit // those that forbid overlap
}

func (r *overlapRules) allow(j *job.Job, g *dag.Graph, step uint32, queue, kind string) bool {
	if r.v.State.Version < meta.VersionSilence {
		return false
	}
	if !r.loaded {
		r.loaded = true
		r.v.Disk.Scan([]byte{record.TagLimit}, []byte{record.TagLimit + 1}, func(k, b []byte) bool {
			if l := dispatch.DecodeLimit(record.BigEndian.Uint32(k[1:]), b); l.Namespace == j.Namespace && l.ForbidsOverlap() {
				r.limits = append(r.limits, l)
			}
			return true
		})
	}
	limited := slices.ContainsFunc(r.limits, func(l *dispatch.Limit) bool {
		return l.Bounds(&dispatch.Queue{Namespace: j.Namespace, Name: queue}, &dispatch.Kind{Name: kind})
	})
	return !limited && !j.Exclusive(r.v.Disk, g, step, r.load)
}

func (r *overlapRules) load(id record.JobID) (*job.Job, *dag.Graph) {
	if j := job.ReadJob(r.v.Disk, id); j != nil && !j.Purged {
		return j, r.v.StoredGraph(j.Graph)
	}
	return nil, nil
}
