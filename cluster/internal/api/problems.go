package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ListProblems", policy{roles: authz.Read, scope: authz.Namespace})

// ListProblems reads this node's own state and history, so it works without a leader.
func (s *server) ListProblems(
	ctx context.Context, req *apiv1.ListProblemsRequest,
) (*apiv1.ListProblemsResponse, error) {
	return serveRead(ctx, s, req, true, apiv1connect.FanfoldClient.ListProblems,
		func(v *fsm.View, q *apiv1.ListProblemsRequest) (*apiv1.ListProblemsResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			census, err := s.latestCensus(ctx)
			if err != nil {
				return nil, err
			}
			all, err := s.sharedFacts(v, census, ns)
			if err != nil {
				return nil, err
			}
			res := new(apiv1.ListProblemsResponse)
			if q.GetWithLostWorkers() {
				res.LostWorkers = problems.LostWorkers(s.cfg.History.Lost(ns))
			}
			res.Problems, err = s.findProblems(v, *all[ns])
			return res, err
		})
}

// surveyProblems finds the problems of the cluster and of all namespaces, for the metrics.
func (s *server) surveyProblems() (*problems.Survey, error) {
	node := s.host.Status()
	status := briefStatus(&node)
	s.addStatusDetails(status, &node)
	survey := &problems.Survey{Problems: map[string][]*apiv1.Problem{"": statusview.WithProblems(status, nil)}}
	if status.GetLeaderId() == "" { // in the state of a node that is cut off, all work seems to have stalled
		return survey, nil
	}
	census, err := s.census.Get(context.Background())
	if err != nil {
		return nil, err
	}
	survey.Census = census
	v := s.host.Machine().View()
	defer v.Close()
	all, err := s.sharedFacts(v, census, "default")
	if err != nil {
		return nil, err
	}
	for ns, f := range all {
		if survey.Problems[ns], err = s.findProblems(v, *f); err != nil {
			return nil, err
		}
	}
	return survey, nil
}

// findProblems completes a copy of the facts, so that a survey holds those of one namespace at a
// time.
func (s *server) findProblems(v *fsm.View, f problems.Facts) ([]*apiv1.Problem, error) {
	f.Timelines = s.cfg.History.Timelines(f.Namespace, f.NowMS)
	f.Workflows = s.cfg.History.Workflows(f.Namespace, f.NowMS)
	f.ThrottledMS = s.cfg.History.Throttled(f.Namespace)
	f.Lost = s.cfg.History.Lost(f.Namespace)
	if err := f.Read(v); err != nil {
		return nil, err
	}
	return problems.Find(&f), nil
}

// sharedFacts reads what the state lists only for the whole cluster, and divides it by namespace.
// The result has the given namespace even if that is empty.
func (s *server) sharedFacts(
	v *fsm.View, census []*fsm.RouteCensus, namespace string,
) (map[string]*problems.Facts, error) {
	m := s.host.Machine()
	common := problems.Facts{NowMS: s.wallMS(), ClusterFull: m.Full() >= 1, HasBulk: m.Version() >= fsm.VersionBulk}
	namespaces, namespacesErr := v.Namespaces()
	queues, queuesErr := v.Queues()
	workers, workersErr := v.Sessions()
	held, heldErr := v.HeldFunctions()
	if err := cmp.Or(namespacesErr, queuesErr, workersErr, heldErr); err != nil {
		return nil, err
	}
	common.Held = held
	all := map[string]*problems.Facts{}
	of := func(ns string) *problems.Facts {
		if all[ns] == nil {
			all[ns] = new(common)
			all[ns].Namespace = ns
			all[ns].ResumedMS = map[string]int64{}
		}
		return all[ns]
	}
	of(namespace)
	for _, n := range namespaces {
		of(n.Name).Usage = n
	}
	for _, r := range census {
		f := of(r.Namespace)
		f.Census = append(f.Census, r)
	}
	for _, w := range workers {
		f := of(w.Namespace)
		f.Workers = append(f.Workers, w)
	}
	converted := make([]*apiv1.Queue, len(queues))
	for i := range queues {
		converted[i] = convert.Queue(&queues[i])
		f := of(queues[i].Namespace)
		f.Queues = append(f.Queues, converted[i])
		f.ResumedMS[queues[i].Name] = queues[i].Jobs.ResumedMS
	}
	s.addWaits(converted...)
	return all, nil
}

// censusWait is well below the 5 seconds for which doctor waits.
const censusWait = 2 * time.Second

// latestCensus settles for the previous census if a new one takes long.
func (s *server) latestCensus(ctx context.Context) ([]*fsm.RouteCensus, error) {
	soon, cancel := context.WithTimeout(ctx, censusWait)
	defer cancel()
	census, err := s.census.Get(soon)
	if errors.Is(err, context.DeadlineExceeded) { // there is no previous one
		return s.census.Get(ctx)
	}
	return census, err
}

func (s *server) takeCensus() ([]*fsm.RouteCensus, error) {
	v := s.host.Machine().View()
	defer v.Close()
	return v.Census(s.wallMS())
}

// wallMS returns the cluster's time, or this node's if that is not known.
func (s *server) wallMS() int64 { return cmp.Or(s.host.Status().WallMS, s.cfg.Now().UnixMilli()) }
