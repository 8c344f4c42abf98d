package api

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	rollMax = 1000 // jobs in one call
	// countTimeout and rollTimeout limit how long one call scans jobs, at several hundred thousand
	// per second.
	countTimeout = 3 * time.Second
	rollTimeout  = 500 * time.Millisecond
)

// expiresAfter returns a function that reports whether d has passed.
func expiresAfter(d time.Duration) (over func() bool) {
	end := time.Now().Add(d)
	return func() bool { return time.Now().After(end) }
}

var _ = declare("BindJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: jobQueues})

func (s *server) BindJob(ctx context.Context, req *apiv1.BindJobRequest) (*apiv1.BindJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.BindJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.BindJobRequest) (*apiv1.BindJobResponse, error) {
			if err := convert.CheckVersion(q.GetVersion()); err != nil {
				return nil, err
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			answers, index, err := eng.Bind(ctx, []fsm.JobID{id}, q.GetVersion())
			if err != nil {
				return nil, err
			}
			if no := answers[0].Refusal; no != nil {
				return nil, no
			}
			return &apiv1.BindJobResponse{State: answers[0].State.String(), Index: index}, nil
		})
}

var _ = declare("RollJobs", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: allQueues})

// RollJobs pins many jobs to another version, one page per call.
func (s *server) RollJobs(ctx context.Context, req *apiv1.RollJobsRequest) (*apiv1.RollJobsResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RollJobs, s.rollJobs)
}

func (s *server) rollJobs(ctx context.Context, eng *engine.Engine, q *apiv1.RollJobsRequest) (*apiv1.RollJobsResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	for _, version := range []string{q.GetFrom(), q.GetTo()} {
		if err == nil {
			err = convert.CheckVersion(version)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case q.GetFrom() == q.GetTo():
		return nil, convert.Invalid("from and to must be different versions")
	}
	var after fsm.JobID
	if q.GetPageToken() != "" {
		if after, err = convert.ParseJobID(q.GetPageToken()); err != nil {
			return nil, err
		}
	}
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, err
	}
	var ids []fsm.JobID
	var next fsm.JobID
	err = s.host.Machine().Read(ctx, func(v *fsm.View) (err error) {
		ids, next, err = v.BoundTo(ns, q.GetWorkflow(), q.GetFrom(), after, rollMax, expiresAfter(rollTimeout))
		return err
	})
	if err != nil {
		return nil, err
	}
	answers, index, err := eng.Bind(ctx, ids, q.GetTo())
	if err != nil {
		return nil, err
	}
	res := &apiv1.RollJobsResponse{Index: index}
	for _, a := range answers {
		switch {
		case a.Refusal == nil:
			res.Jobs++
		// NOT_FOUND and CONFLICT mean that the job has finished meanwhile.
		case a.Refusal.Code != fsm.CodeNotFound && a.Refusal.Code != fsm.CodeConflict:
			return nil, a.Refusal
		}
	}
	if !next.IsZero() {
		res.NextPageToken = next.String()
	}
	return res, nil
}

var _ = declare("ListVersions", policy{roles: authz.Read, scope: authz.Namespace})

// ListVersions groups unfinished jobs by graph and version, and counts the workers that can run
// each group.
func (s *server) ListVersions(
	ctx context.Context, req *apiv1.ListVersionsRequest,
) (*apiv1.ListVersionsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListVersions, listVersions)
}

func listVersions(v *fsm.View, q *apiv1.ListVersionsRequest) (*apiv1.ListVersionsResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	all, whole, err := v.InUse(ns, q.GetWorkflow(), expiresAfter(countTimeout))
	if err != nil {
		return nil, err
	}
	sessions, err := v.Sessions()
	if err != nil {
		return nil, err
	}
	var workers []*apiv1.Worker
	for i := range sessions {
		if w := &sessions[i]; w.Namespace == ns && !w.Draining && !w.Away {
			workers = append(workers, convert.Worker(w))
		}
	}
	res := &apiv1.ListVersionsResponse{Partial: !whole, Index: v.Index()}
	bound := make(map[string]bool)
	for _, u := range all {
		bound[u.Version] = true
		status := &apiv1.VersionStatus{
			Workflow: u.Graph.Name, Graph: hex.EncodeToString(u.Hash[:4]), Version: u.Version, Jobs: u.Jobs, SinceMs: u.SinceMS,
		}
		of := workers
		if u.Version != "" {
			of = slices.DeleteFunc(slices.Clone(workers), func(w *apiv1.Worker) bool { return w.GetVersion() != u.Version })
		}
		takes := make(map[uint64]bool)
		for _, need := range statusview.NeedsOf(u.Graph) {
			if need.Missing(of) != "" && !slices.Contains(status.Missing, need.Task) {
				status.Missing = append(status.Missing, need.Task)
			}
			for _, w := range of {
				if need.Missing([]*apiv1.Worker{w}) == "" {
					takes[w.GetSession()] = true
				}
			}
		}
		status.Workers = uint32(len(takes))
		res.Versions = append(res.Versions, status)
	}
	if whole && q.GetWorkflow() == "" {
		res.Versions = append(res.Versions, idleVersions(workers, bound)...)
	}
	return res, nil
}

// idleVersions returns the versions that workers run and to which no job is pinned.
func idleVersions(workers []*apiv1.Worker, bound map[string]bool) (all []*apiv1.VersionStatus) {
	by := make(map[string]*apiv1.VersionStatus)
	for _, w := range workers {
		version := w.GetVersion()
		if version == "" || bound[version] {
			continue
		}
		if by[version] == nil {
			by[version] = &apiv1.VersionStatus{Version: version}
			all = append(all, by[version])
		}
		by[version].Workers++
	}
	return all
}
