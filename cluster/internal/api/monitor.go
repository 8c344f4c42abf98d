package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	maxRetriesRead   = 5000
	maxRetryGroups   = 500
	maxRetryExamples = 3
	maxRetryTasks    = 10
	maxRunningListed = 10
)

var groupings = map[string]jobindex.GroupBy{
	"": jobindex.ByNothing, "QUEUE": jobindex.ByQueue, "TASK": jobindex.ByTask, "PARTITION": jobindex.ByPartition,
	"WORKFLOW": jobindex.ByWorkflow,
}

var _ = declare("CountJobs", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) CountJobs(ctx context.Context, req *apiv1.CountJobsRequest) (*apiv1.CountJobsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.CountJobs,
		func(v *fsm.View, q *apiv1.CountJobsRequest) (*apiv1.CountJobsResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			f, err := jobindex.ParseFilter(ns, q, "")
			if err != nil {
				return nil, err
			}
			by, known := groupings[q.GetGroupBy()]
			if !known {
				return nil, convert.Invalid("invalid group_by %.32q: use QUEUE, TASK, PARTITION or WORKFLOW",
					q.GetGroupBy())
			}
			sample := jobindex.Newest
			if q.GetUnsuccessfulFirst() {
				sample = jobindex.UnsuccessfulFirst
			}
			counts, err := s.jobs.Count(ctx, f, by, sample)
			if err != nil {
				return nil, err
			}
			res := &apiv1.CountJobsResponse{
				Total: jobCounts(&counts.Total), Index: v.Index(),
				Partial: counts.Partial, OnlySuccessPartial: counts.OnlySuccessPartial,
			}
			for _, g := range counts.Groups {
				res.Groups = append(res.Groups, jobCounts(g))
			}
			return res, nil
		})
}

func jobCounts(c *jobindex.Count) *apiv1.JobCounts {
	out := &apiv1.JobCounts{Name: convert.ValidUTF8(c.Name), Jobs: c.Jobs, States: map[string]uint64{}}
	for state, n := range c.States {
		if n > 0 {
			out.States[fsm.JobState(state).String()] = n
		}
	}
	for activity, n := range c.Activities {
		if n > 0 && activity > 0 {
			out.States[fsm.Activity(activity).String()] = n // PAUSED is both a state and an activity, with the same count
		}
	}
	return out
}

var _ = declare("ListRetries", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListRetries(ctx context.Context, req *apiv1.ListRetriesRequest) (*apiv1.ListRetriesResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListRetries,
		func(v *fsm.View, q *apiv1.ListRetriesRequest) (*apiv1.ListRetriesResponse, error) {
			return s.listRetries(ctx, v, q)
		})
}

func (s *server) listRetries(
	ctx context.Context, v *fsm.View, q *apiv1.ListRetriesRequest,
) (*apiv1.ListRetriesResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	ids, partial, err := s.jobs.Retrying(ctx, v, ns, q.GetQueue(), q.GetTask(), maxRetriesRead)
	if err != nil {
		return nil, err
	}
	groups, left := map[string]*apiv1.RetryGroup{}, maxRetriesRead
	messages := map[string]*fsm.ErrorMessages{}
	for i := 0; i < len(ids) && left > 0; i++ {
		err := v.EachRetry(ids[i], func(r fsm.RetryView) bool {
			id := r.Fingerprint
			if q.GetIgnoreAddresses() {
				id = r.Group
			}
			fingerprint := convert.Fingerprint(id)
			wanted := q.GetFingerprint()
			inGroup := wanted == "" || wanted == convert.Fingerprint(r.Fingerprint) ||
				wanted == convert.Fingerprint(r.Group)
			if cmp.Or(q.GetQueue(), r.Queue) == r.Queue && cmp.Or(q.GetTask(), r.Task) == r.Task && inGroup {
				if groups[fingerprint] == nil {
					messages[fingerprint] = new(fsm.ErrorMessages)
					groups[fingerprint] = &apiv1.RetryGroup{
						Fingerprint: fingerprint, ErrorType: convert.ValidUTF8(r.ErrorType),
						Message: convert.ValidUTF8(wording.Message(r.ErrorType, r.Message)), NextMs: r.DueMS,
						FirstMs: s.cfg.History.FirstSeen(fsm.ErrorGroup{Namespace: ns, ID: id}),
					}
				}
				addRetry(groups[fingerprint], ids[i].String(), r, q.GetFingerprint() != "")
				messages[fingerprint].Add(r.Message)
			}
			left--
			return left > 0
		})
		if err != nil {
			return nil, err
		}
	}
	for fingerprint, g := range groups {
		g.Messages = convert.ErrorMessages(g.GetErrorType(), messages[fingerprint])
	}
	all := slices.SortedFunc(maps.Values(groups), func(a, b *apiv1.RetryGroup) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetFingerprint(), b.GetFingerprint()))
	})
	return &apiv1.ListRetriesResponse{
		Groups: all[:min(len(all), maxRetryGroups)], Partial: partial || left == 0 || len(all) > maxRetryGroups, Index: v.Index(),
	}, nil
}

func addRetry(g *apiv1.RetryGroup, job string, r fsm.RetryView, allJobs bool) {
	g.Count++
	if r.FirstMS != 0 {
		g.FirstMs = min(cmp.Or(g.FirstMs, r.FirstMS), r.FirstMS)
		g.LastMs = max(g.LastMs, r.LastMS)
	}
	g.NextMs, g.MaxAttempt = min(g.GetNextMs(), r.DueMS), max(g.GetMaxAttempt(), r.Attempts)
	if len(g.Tasks) < maxRetryTasks && !slices.Contains(g.Tasks, r.Task) {
		g.Tasks = append(g.Tasks, r.Task)
	}
	if n := len(g.Jobs); n == 0 || (g.Jobs[n-1] != job && (allJobs || n < maxRetryExamples)) {
		g.Jobs = append(g.Jobs, job)
	}
}

var _ = declare("GetHistory", policy{roles: authz.Read, scope: authz.Namespace})

// GetHistory returns this node's own metrics history. It works without a leader.
func (s *server) GetHistory(ctx context.Context, q *apiv1.GetHistoryRequest) (*apiv1.GetHistoryResponse, error) {
	key, err := s.historyKey(ctx, q)
	if err != nil {
		return nil, s.fail(err)
	}
	r := s.cfg.History.Get(key, time.Duration(min(q.GetRangeMs(), 1<<40))*time.Millisecond, s.wallMS())
	res := &apiv1.GetHistoryResponse{
		StartMs: r.StartMS, StepMs: r.StepMS, Untracked: r.Untracked, RunSinceMs: r.RunSinceMS,
	}
	for _, p := range r.Points {
		res.Points = append(res.Points, convert.HistoryPoint(p))
	}
	for _, m := range r.Marks {
		res.Marks = append(res.Marks, convert.HistoryMark(m))
	}
	if q.GetTotals() {
		span := time.Duration(r.StepMS*int64(len(r.Points))) * time.Millisecond
		for _, t := range s.cfg.History.Totals(key.Namespace, span) {
			res.Totals = append(res.Totals, &apiv1.HistoryTotal{
				Queue: t.Queue, Task: t.Task, Total: convert.HistoryPoint(t.Point), Version: convert.HistoryMark(t.Version),
				InRange: convert.HistoryPoint(t.InRange),
			})
		}
	}
	return res, nil
}

func (s *server) historyKey(ctx context.Context, q *apiv1.GetHistoryRequest) (metrichistory.Key, error) {
	if err := s.authorize(ctx, q); err != nil {
		return metrichistory.Key{}, err
	}
	switch {
	case (q.GetQueue() != "" && q.GetTask() != "") || (q.GetCluster() && q.GetQueue()+q.GetTask() != ""):
		return metrichistory.Key{}, convert.Invalid("give at most one of queue, task and cluster")
	case q.GetRangeMs() < 0:
		return metrichistory.Key{}, convert.Invalid("range_ms must not be negative")
	case q.GetCluster(): // needs the same permission as any other cluster-wide read
		return metrichistory.Key{}, s.authorize(ctx, &apiv1.GetBudgetRequest{})
	}
	ns, err := convert.ParseNamespace(q.GetNamespace())
	return metrichistory.Key{Namespace: ns, Queue: q.GetQueue(), Task: q.GetTask()}, err
}

// addRunning lists the oldest attempts of a worker.
func addRunning(w *apiv1.Worker, v *fsm.View) error {
	all, err := v.RunningOn(w.GetSession(), maxRunningListed)
	for _, r := range all {
		w.Running = append(w.Running, &apiv1.RunningTask{
			Job: r.Ref.Job.String(), Step: r.Step, Shard: r.Ref.Shard, Task: r.Task, Queue: r.Queue, SinceMs: r.SinceMS,
			Stuck: r.Stuck, Revoked: r.Revoked,
		})
	}
	return err
}

var _ = declare("ListWorkers", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListWorkers(ctx context.Context, req *apiv1.ListWorkersRequest) (*apiv1.ListWorkersResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListWorkers,
		func(v *fsm.View, q *apiv1.ListWorkersRequest) (*apiv1.ListWorkersResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			all, err := v.Sessions()
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListWorkersResponse{Index: v.Index()}
			for i := range all {
				if all[i].Namespace != ns {
					continue
				}
				w := s.withDeclaredQueues(convert.Worker(&all[i]))
				if q.GetWithRunning() {
					if err := addRunning(w, v); err != nil {
						return nil, err
					}
				}
				res.Workers = append(res.Workers, w)
			}
			return res, nil
		})
}
