package api

import (
	"cmp"
	"context"
	"slices"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/api/internal/convert"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ListProblems", policy{roles: authz.Read, scope: authz.Namespace})

// ListProblems reads this node's own state and history, so it works without a leader.
func (s *server) ListProblems(
	ctx context.Context, req *connect.Request[apiv1.ListProblemsRequest],
) (*connect.Response[apiv1.ListProblemsResponse], error) {
	return serveRead(ctx, s, req, true, apiv1connect.FanfoldClient.ListProblems, s.listProblems)
}

func (s *server) listProblems(v *fsm.View, q *apiv1.ListProblemsRequest) (*apiv1.ListProblemsResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	now := cmp.Or(s.host.Status().WallMS, s.cfg.Now().UnixMilli())
	facts := &problems.Facts{Namespace: ns, NowMS: now, Timelines: s.cfg.History.Timelines(ns, now), Lost: s.cfg.History.Lost(ns)}
	facts.CommonError = func(task string) string {
		retries, err := s.listRetries(v, &apiv1.ListRetriesRequest{Namespace: ns, Task: task})
		if err != nil || len(retries.GetGroups()) == 0 { // the problem stands without its error
			return ""
		}
		return retries.GetGroups()[0].GetMessage()
	}
	queues, err := v.Queues()
	if err != nil {
		return nil, err
	}
	for i := range queues {
		if queues[i].Namespace == ns {
			facts.Queues = append(facts.Queues, convert.Queue(&queues[i]))
		}
	}
	s.addWaits(facts.Queues...)
	if facts.Waiting, err = v.WaitingRoutes(ns); err != nil {
		return nil, err
	}
	if facts.Attempts, err = v.LongAttempts(ns, now-problems.LongAttempt.Milliseconds()); err != nil {
		return nil, err
	}
	if facts.Failing, err = v.FailingWorkers(ns, problems.MinWorkerFailures); err != nil {
		return nil, err
	}
	if facts.Held, err = v.HeldFunctions(); err != nil {
		return nil, err
	}
	if facts.Conflicts, err = v.GraphConflicts(ns); err != nil {
		return nil, err
	}
	if len(facts.Failing) > 0 {
		facts.Succeeded = s.host.Machine().LastSuccesses(ns)
	}
	if err := s.addBlockedWork(v, facts); err != nil {
		return nil, err
	}
	res := &apiv1.ListProblemsResponse{Problems: problems.Find(facts)}
	if q.GetWithLostWorkers() {
		res.LostWorkers = problems.LostWorkers(facts.Lost)
	}
	return res, nil
}

// maxSchedulesChecked limits the schedules of a namespace that are searched for problems.
const maxSchedulesChecked = 10_000

// addBlockedWork adds the facts about work that makes no progress, and so leaves no trace in rates.
func (s *server) addBlockedWork(v *fsm.View, f *problems.Facts) error {
	ids, _, err := s.jobs.Retrying(f.Namespace, "", "", maxRetriesRead)
	for i, left := 0, maxRetriesRead; err == nil && i < len(ids) && left > 0; i++ {
		err = v.EachRetry(ids[i], func(r fsm.RetryView) bool {
			f.AddRetry(ids[i], r)
			left--
			return left > 0
		})
	}
	if err != nil {
		return err
	}
	f.KeyWaiters = map[fsm.JobID]uint64{}
	for _, a := range f.Attempts {
		if f.KeyWaiters[a.Job], err = v.KeyWaiters(a.Job); err != nil {
			return err
		}
	}
	for after, read := "", 0; read == 0 || after != "" && read < maxSchedulesChecked; read += 100 {
		var page []*fsm.ScheduleView
		if page, after, err = v.Schedules(f.Namespace, after, 100); err != nil {
			return err
		}
		f.Schedules = append(f.Schedules, slices.DeleteFunc(page, func(s *fsm.ScheduleView) bool { return s.Holding == nil })...)
	}
	f.FailedCompensations, f.MissingCompensations, err = v.FailedCompensations(f.Namespace)
	return err
}
