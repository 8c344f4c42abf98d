package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/internal/history"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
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

var groupings = map[string]jobindex.GroupBy{"": jobindex.ByNothing, "QUEUE": jobindex.ByQueue, "TASK": jobindex.ByTask, "PARTITION": jobindex.ByPartition}

var _ = declare("CountJobs", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) CountJobs(ctx context.Context, req *connect.Request[apiv1.CountJobsRequest]) (*connect.Response[apiv1.CountJobsResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.CountJobs,
		func(v *fsm.View, q *apiv1.CountJobsRequest) (*apiv1.CountJobsResponse, error) {
			f, err := jobFilterOf(q, "")
			if err != nil {
				return nil, err
			}
			by, known := groupings[q.GetGroupBy()]
			if !known {
				return nil, invalid("invalid group_by %.32q: use QUEUE, TASK or PARTITION", q.GetGroupBy())
			}
			counts, err := s.jobs.Count(f, by)
			if err != nil {
				return nil, err
			}
			res := &apiv1.CountJobsResponse{Total: jobCounts(&counts.Total), Partial: counts.Partial, Index: v.Index()}
			for _, g := range counts.Groups {
				res.Groups = append(res.Groups, jobCounts(g))
			}
			return res, nil
		})
}

func jobCounts(c *jobindex.Count) *apiv1.JobCounts {
	out := &apiv1.JobCounts{Name: validText(c.Name), Jobs: c.Jobs, States: map[string]uint64{}}
	for state, n := range c.States {
		if n > 0 {
			out.States[fsm.JobState(state).String()] = n
		}
	}
	for activity, n := range c.Activities {
		if n > 0 && activity > 0 {
			out.States[fsm.Activity(activity).String()] = n // PAUSED is both, with the same count
		}
	}
	return out
}

var _ = declare("ListRetries", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListRetries(ctx context.Context, req *connect.Request[apiv1.ListRetriesRequest]) (*connect.Response[apiv1.ListRetriesResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListRetries, s.listRetries)
}

func (s *server) listRetries(v *fsm.View, q *apiv1.ListRetriesRequest) (*apiv1.ListRetriesResponse, error) {
	ns, err := namespaceOf(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	ids, partial, err := s.jobs.Retrying(ns, q.GetQueue(), q.GetTask(), maxRetriesRead)
	if err != nil {
		return nil, err
	}
	groups, left := map[string]*apiv1.RetryGroup{}, maxRetriesRead
	for i := 0; i < len(ids) && left > 0; i++ {
		err := v.EachRetry(ids[i], func(r fsm.RetryView) bool {
			fingerprint := fmt.Sprintf("%016x", r.Fingerprint)
			if cmp.Or(q.GetQueue(), r.Queue) == r.Queue && cmp.Or(q.GetTask(), r.Task) == r.Task && cmp.Or(q.GetFingerprint(), fingerprint) == fingerprint {
				if groups[fingerprint] == nil {
					groups[fingerprint] = &apiv1.RetryGroup{Fingerprint: fingerprint, ErrorType: validText(r.ErrorType), Message: validText(r.Message), NextMs: r.DueMS}
				}
				addRetry(groups[fingerprint], ids[i].String(), r, q.GetFingerprint() != "")
			}
			left--
			return left > 0
		})
		if err != nil {
			return nil, err
		}
	}
	all := slices.SortedFunc(maps.Values(groups), func(a, b *apiv1.RetryGroup) int {
		return cmp.Or(cmp.Compare(b.GetCount(), a.GetCount()), cmp.Compare(a.GetFingerprint(), b.GetFingerprint()))
	})
	return &apiv1.ListRetriesResponse{Groups: all[:min(len(all), maxRetryGroups)], Partial: partial || left == 0 || len(all) > maxRetryGroups, Index: v.Index()}, nil
}

func addRetry(g *apiv1.RetryGroup, job string, r fsm.RetryView, allJobs bool) {
	g.Count++
	g.NextMs, g.MaxAttempt = min(g.GetNextMs(), r.DueMS), max(g.GetMaxAttempt(), r.Attempts)
	if len(g.Tasks) < maxRetryTasks && !slices.Contains(g.Tasks, r.Task) {
		g.Tasks = append(g.Tasks, r.Task)
	}
	if n := len(g.Jobs); n == 0 || g.Jobs[n-1] != job && (allJobs || n < maxRetryExamples) {
		g.Jobs = append(g.Jobs, job)
	}
}

var _ = declare("RetryNow", policy{roles: authz.Operate, scope: authz.Namespace, audit: true})

func (s *server) RetryNow(ctx context.Context, req *connect.Request[apiv1.RetryNowRequest]) (*connect.Response[apiv1.RetryNowResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RetryNow,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.RetryNowRequest) (*apiv1.RetryNowResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			err = s.requireVersion(fsm.VersionRetryNow,
				"ending a backoff requires a finished cluster upgrade: run `fanfold cluster upgrade finish`")
			if err != nil {
				return nil, err
			}
			c := &fsmpb.StartJob{Job: id[:], Retries: true}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: c}})
			return &apiv1.RetryNowResponse{Tasks: a.Count, Index: index}, err
		})
}

var _ = declare("GetHistory", policy{roles: authz.Read, scope: authz.Namespace})

// GetHistory answers from this node's own record, with or without a leader.
func (s *server) GetHistory(ctx context.Context, req *connect.Request[apiv1.GetHistoryRequest]) (*connect.Response[apiv1.GetHistoryResponse], error) {
	q := req.Msg
	key, err := s.historyKey(ctx, q)
	if err != nil {
		return nil, s.fail(err)
	}
	status := s.h.Status()
	r := s.cfg.History.Get(key, time.Duration(min(q.GetRangeMs(), 1<<40))*time.Millisecond, cmp.Or(status.WallMS, s.cfg.Now().UnixMilli()))
	res := &apiv1.GetHistoryResponse{StartMs: r.StartMS, StepMs: r.StepMS, Untracked: r.Untracked}
	for _, p := range r.Points {
		res.Points = append(res.Points, historyPoint(p))
	}
	for _, m := range r.Marks {
		res.Marks = append(res.Marks, historyMark(m))
	}
	if q.GetTotals() {
		for _, t := range s.cfg.History.Totals(key.Namespace) {
			res.Totals = append(res.Totals, &apiv1.HistoryTotal{Queue: t.Queue, Task: t.Task, Total: historyPoint(t.Point), Version: historyMark(t.Version)})
		}
	}
	return connect.NewResponse(res), nil
}

func (s *server) historyKey(ctx context.Context, q *apiv1.GetHistoryRequest) (history.Key, error) {
	if err := s.may(ctx, q); err != nil {
		return history.Key{}, err
	}
	switch {
	case q.GetQueue() != "" && q.GetTask() != "" || q.GetCluster() && q.GetQueue()+q.GetTask() != "":
		return history.Key{}, invalid("give at most one of queue, task and cluster")
	case q.GetRangeMs() < 0:
		return history.Key{}, invalid("range_ms must not be negative")
	case q.GetCluster(): // it takes the permission of any other read of all namespaces
		return history.Key{}, s.may(ctx, &apiv1.GetBudgetRequest{})
	}
	ns, err := namespaceOf(q.GetNamespace())
	return history.Key{Namespace: ns, Queue: q.GetQueue(), Task: q.GetTask()}, err
}

func historyPoint(p history.Point) *apiv1.HistoryPoint {
	return &apiv1.HistoryPoint{
		Started: p.Started, Succeeded: p.Succeeded, Failed: p.Failed, Backlog: p.Backlog,
		WaitP50Ms: int64(p.WaitP50), WaitP99Ms: int64(p.WaitP99), RunP50Ms: int64(p.RunP50), RunP99Ms: int64(p.RunP99),
	}
}

func historyMark(m history.Mark) *apiv1.HistoryMark {
	if m.Kind == "" {
		return nil
	}
	return &apiv1.HistoryMark{AtMs: m.AtMS, Kind: m.Kind, Name: m.Name}
}

// addRunning lists the oldest attempts of a worker.
func addRunning(w *apiv1.Worker, v *fsm.View) error {
	all, err := v.RunningOn(w.GetSession(), maxRunningListed)
	for _, r := range all {
		w.Running = append(w.Running, &apiv1.RunningTask{
			Job: r.Ref.Job.String(), Step: r.Step, Shard: r.Ref.Shard, Task: r.Task, Queue: r.Queue, SinceMs: r.SinceMS, Stuck: r.Stuck, Revoked: r.Revoked,
		})
	}
	return err
}
