package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/api/internal/convert"
	"github.com/fanfold/fanfold/cluster/find"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const previewBytes = 128

var _ = declare("ListJobs", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListJobs(
	ctx context.Context, req *connect.Request[apiv1.ListJobsRequest],
) (*connect.Response[apiv1.ListJobsResponse], error) {
	return serveRead(ctx, s, req, isStale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListJobs, s.listJobs)
}

func (s *server) listJobs(v *fsm.View, q *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	ns, size, after, err := convert.ParsePage(q, convert.ParseJobID)
	if err != nil {
		return nil, err
	}
	query, err := jobindex.ParseQuery(s.host.Machine(), ns, q)
	if err != nil {
		return nil, err
	}
	summaries := v.Summarizer()
	keep := func(id fsm.JobID) (bool, error) { return summaries.Test(id, query.Keeps) }
	var found find.Found
	switch {
	case q.GetText() != "":
		search := find.Query{JobFilter: query.Stored, Text: q.GetText(), Keep: keep, After: after, Limit: size}
		found, err = s.finder.Find(v, search)
	case query.Indexed():
		found, err = s.listIndexed(v, query.Filter, after, size)
	default:
		found.Jobs, found.Next, err = v.JobsThat(query.Stored, keep, after, size)
	}
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListJobsResponse{Index: v.Index(), Searched: found.Searched}
	for _, j := range found.Jobs {
		status := convert.JobStatus(j)
		if err := convert.AddActivity(status, v, j.ID, q.GetQueue(), q.GetTask()); err != nil {
			return nil, err
		}
		if q.GetWithInput() {
			if status.InputPreview, err = v.InputPreview(j.ID, previewBytes); err != nil {
				return nil, err
			}
		}
		res.Jobs = append(res.Jobs, status)
	}
	if !found.Next.IsZero() {
		res.NextPageToken = found.Next.String()
	}
	return res, nil
}

func (s *server) listIndexed(v *fsm.View, f jobindex.Filter, after fsm.JobID, size int) (found find.Found, err error) {
	var ids []fsm.JobID
	if ids, found.Next, err = s.jobs.List(v, f, after, size); err != nil {
		return found, err
	}
	for _, id := range ids {
		j, err := v.Job(id)
		if err != nil {
			return found, err
		}
		found.Jobs = append(found.Jobs, j)
	}
	return found, nil
}
