package api

import (
	"context"
	"strings"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/api/internal/convert"
	"github.com/fanfold/fanfold/cluster/find"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// textMax limits search text to the length of a name.
	textMax      = 255
	previewBytes = 128
)

var _ = declare("ListJobs", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListJobs(
	ctx context.Context, req *connect.Request[apiv1.ListJobsRequest],
) (*connect.Response[apiv1.ListJobsResponse], error) {
	q := req.Msg
	// During an upgrade the leader may be an older binary, which would ignore these filters. They
	// came with the same release as RetryNow.
	newer := q.GetQueue() != "" || q.GetTask() != "" || q.GetPartition() != "" || q.GetTime() != nil || q.GetWithErrors()
	local := isStale(q.GetConsistency()) || newer && s.host.Machine().Version() < fsm.VersionRetryNow
	return serveRead(ctx, s, req, local, apiv1connect.FanfoldClient.ListJobs, s.listJobs)
}

// jobQuery is what ListJobsRequest and CountJobsRequest have in common.
type jobQuery interface {
	GetNamespace() string
	GetWorkflow() string
	GetQueue() string
	GetTask() string
	GetPartition() string
	GetTime() *apiv1.JobTime
	GetWithErrors() bool
}

var jobTimes = map[string]jobindex.Time{
	"": jobindex.Created, "CREATED": jobindex.Created, "FINISHED": jobindex.Finished, "ACTIVE": jobindex.Active,
}

func jobFilterOf(q jobQuery, state string) (f jobindex.Filter, err error) {
	t := q.GetTime()
	f = jobindex.Filter{
		Workflow: q.GetWorkflow(), Queue: q.GetQueue(), Task: q.GetTask(), Partition: q.GetPartition(), Errors: q.GetWithErrors(),
		SinceMS: t.GetSinceMs(), UntilMS: t.GetUntilMs(),
	}
	var known bool
	if f.Time, known = jobTimes[t.GetOf()]; !known {
		return f, convert.Invalid("invalid time.of %.32q: use CREATED, FINISHED or ACTIVE", t.GetOf())
	}
	if f.SinceMS < 0 || f.UntilMS < 0 || f.UntilMS != 0 && f.UntilMS <= f.SinceMS {
		return f, convert.Invalid("invalid time range: since must be before until, and neither before 1970")
	}
	if max(len(f.Queue), len(f.Task), len(f.Partition)) > textMax {
		return f, convert.Invalid("a queue, task or fairness key has at most %d bytes", textMax)
	}
	if f.State, known = fsm.ParseJobState(state); !known && state != "" {
		if f.Activity, known = fsm.ParseActivity(state); !known {
			return f, convert.Invalid("invalid state %.32q: use RUNNING, PAUSED, SUCCESS, FAILURE or CANCELED, "+
				"or the activity PENDING, THROTTLED, STARTED, RETRY, SCHEDULED, WAITING or COMPENSATING", state)
		}
	}
	f.Namespace, err = convert.ParseNamespace(q.GetNamespace())
	return f, err
}

func (s *server) listJobs(v *fsm.View, q *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	_, size, after, err := convert.ParsePage(q, convert.ParseJobID)
	if err != nil {
		return nil, err
	}
	indexed, err := jobFilterOf(q, q.GetState())
	if err != nil {
		return nil, err
	}
	filter := fsm.JobFilter{
		Namespace: indexed.Namespace, State: indexed.State, Workflow: q.GetWorkflow(), Scheduled: q.GetScheduled(),
		Where: (*fsm.Having)(&q.Where),
	}
	if q.GetPartOf() != "" {
		if filter.PartOf, err = convert.ParseJobID(q.GetPartOf()); err != nil {
			return nil, err
		}
	}
	if len(q.GetText()) > textMax || strings.ContainsRune(q.GetText(), 0) {
		return nil, convert.Invalid("text: the search text must be 1 to %d bytes, without NUL", textMax)
	}
	matcher, summaries := jobindex.NewMatcher(s.host.Machine(), indexed), v.Summarizer()
	keep := func(id fsm.JobID) (bool, error) {
		summary, err := summaries.Of(id)
		return err == nil && matcher.Selects(summary), err
	}
	var found find.Found
	switch {
	case q.GetText() != "":
		found, err = s.finder.Find(v, find.Query{JobFilter: filter, Text: q.GetText(), Keep: keep, After: after, Limit: size})
	case filter.Scheduled || len(q.GetWhere()) > 0 || !filter.PartOf.IsZero():
		found.Jobs, found.Next, err = v.JobsThat(filter, keep, after, size)
	default:
		found, err = s.listIndexed(v, indexed, after, size)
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
