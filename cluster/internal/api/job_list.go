package api

import (
	"context"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const previewBytes = 128

var _ = declare("ListJobs", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListJobs(ctx context.Context, req *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListJobs,
		func(v *fsm.View, q *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
			return s.listJobs(ctx, v, q)
		})
}

func (s *server) listJobs(ctx context.Context, v *fsm.View, q *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	ns, size, after, err := convert.ParsePage(q, convert.ParseJobID)
	if err != nil {
		return nil, err
	}
	query, err := jobindex.ParseQuery(s.host.Machine(), ns, q)
	if err != nil {
		return nil, err
	}
	var found jobindex.TextPage
	page := jobindex.NewPage(after, size, q.GetAllowPartial() || q.GetText() != "")
	if q.GetText() != "" && !query.ReadsInputs() {
		summaries := v.Summarizer()
		keep := func(id fsm.JobID) (bool, error) { return summaries.Test(id, query.Keeps) }
		search := jobindex.TextQuery{JobFilter: query.Stored, Text: q.GetText(), Keep: keep, After: after, Limit: size}
		found, err = s.finder.Find(v, search)
	} else {
		found, err = s.fillPage(ctx, v, query, page)
	}
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListJobsResponse{Index: v.Index(), Searched: found.Searched}
	if query.ReadsInputs() {
		res.Unsearched = &page.Unsearched
	}
	if page.Unsearched > 0 {
		res.UnsearchedJob = page.UnsearchedJob.String()
	}
	for _, j := range found.Jobs {
		status := convert.JobStatus(j)
		if err := convert.AddActivity(status, v, j.ID, q.GetQueue(), q.GetTask()); err != nil {
			return nil, err
		}
		if q.GetWithInput() {
			if status.InputPreview, err = inputPreview(v, query, j.ID); err != nil {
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

// inputPreview returns the beginning of a job's input, and the place where the query has matched it.
func inputPreview(v *fsm.View, query *jobindex.Query, id fsm.JobID) (text string, err error) {
	if !query.ReadsInputs() {
		return v.InputPreview(id, previewBytes)
	}
	_, err = v.Summarizer().Test(id, func(c fsm.Candidate) bool {
		text = query.Excerpt(c, previewBytes)
		return true
	})
	return text, err
}

func (s *server) fillPage(
	ctx context.Context, v *fsm.View, q *jobindex.Query, page *jobindex.Page,
) (found jobindex.TextPage, err error) {
	switch {
	case q.Indexed():
		err = s.jobs.List(ctx, v, q.Filter, page)
	case q.ReadsInputs():
		err = s.jobs.SearchInputs(ctx, v, q, page)
	default:
		err = q.Scan(v, page)
	}
	if err != nil {
		return found, err
	}
	found.Next = page.Next
	found.Searched = page.Searched
	for _, id := range page.IDs {
		j, err := v.Job(id)
		if err != nil {
			return found, err
		}
		found.Jobs = append(found.Jobs, j)
	}
	return found, nil
}
