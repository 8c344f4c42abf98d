package api

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// onQueue validates a queue's name and calls an engine method with it.
func onQueue(
	ctx context.Context, n *apiv1.QueueName, verb func(ctx context.Context, namespace, queue string) (uint64, error),
) (uint64, error) {
	namespace, queue, err := convert.ParseQueueName(n)
	if err != nil {
		return 0, err
	}
	return verb(ctx, namespace, queue)
}

var _ = declare("PauseQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) PauseQueue(ctx context.Context, req *apiv1.PauseQueueRequest) (*apiv1.PauseQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PauseQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PauseQueueRequest) (*apiv1.PauseQueueResponse, error) {
			index, err := onQueue(ctx, q.GetName(), eng.PauseQueue)
			return &apiv1.PauseQueueResponse{Index: index}, err
		})
}

var _ = declare("ResumeQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) ResumeQueue(ctx context.Context, req *apiv1.ResumeQueueRequest) (*apiv1.ResumeQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ResumeQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ResumeQueueRequest) (*apiv1.ResumeQueueResponse, error) {
			index, err := onQueue(ctx, q.GetName(), eng.ResumeQueue)
			return &apiv1.ResumeQueueResponse{Index: index}, err
		})
}

var _ = declare("DrainQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) DrainQueue(ctx context.Context, req *apiv1.DrainQueueRequest) (*apiv1.DrainQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DrainQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DrainQueueRequest) (*apiv1.DrainQueueResponse, error) {
			index, err := onQueue(ctx, q.GetName(), eng.DrainQueue)
			return &apiv1.DrainQueueResponse{Index: index}, err
		})
}

var _ = declare("UndrainQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) UndrainQueue(
	ctx context.Context, req *apiv1.UndrainQueueRequest,
) (*apiv1.UndrainQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.UndrainQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.UndrainQueueRequest) (*apiv1.UndrainQueueResponse, error) {
			index, err := onQueue(ctx, q.GetName(), eng.UndrainQueue)
			return &apiv1.UndrainQueueResponse{Index: index}, err
		})
}

var _ = declare("PurgeQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) PurgeQueue(ctx context.Context, req *apiv1.PurgeQueueRequest) (*apiv1.PurgeQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PurgeQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PurgeQueueRequest) (*apiv1.PurgeQueueResponse, error) {
			index, err := onQueue(ctx, q.GetName(), eng.PurgeQueue)
			return &apiv1.PurgeQueueResponse{Index: index}, err
		})
}

var _ = declare("DeleteQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) DeleteQueue(ctx context.Context, req *apiv1.DeleteQueueRequest) (*apiv1.DeleteQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DeleteQueueRequest) (*apiv1.DeleteQueueResponse, error) {
			namespace, queue, err := convert.ParseQueueName(q.GetName())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.DeleteQueue{Namespace: namespace, Queue: queue}
			_, index, err := eng.JobCommand(ctx,
				&fsmpb.Command{Kind: &fsmpb.Command_DeleteQueue{DeleteQueue: c}})
			return &apiv1.DeleteQueueResponse{Index: index}, err
		})
}

var _ = declare("SetQueue", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: namedQueues})

func (s *server) SetQueue(ctx context.Context, req *apiv1.SetQueueRequest) (*apiv1.SetQueueResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetQueue,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetQueueRequest) (*apiv1.SetQueueResponse, error) {
			namespace, queue, err := convert.ParseQueueName(q.GetName())
			if err != nil {
				return nil, err
			}
			set := q.GetSettings()
			c := &fsmpb.SetQueue{
				Namespace: namespace, Queue: queue, Weights: set.GetWeights(), Budget: convert.ParseBudget(set.GetBudget()),
				Success: convert.ParseRetention(set.GetSuccess()), Failure: convert.ParseRetention(set.GetFailure()),
				Canceled: convert.ParseRetention(set.GetCanceled()),
			}
			if set != nil {
				c.AgeingMs = set.AgeingMs
				c.StartedFirst = set.StartedFirst
				c.LatencyTargetMs = set.LatencyTargetMs
			}
			want, err := s.admit(condition{false, q.GetExpectedRevision()}, "a queue", c)
			if err != nil {
				return nil, err
			}
			c.ExpectedRevision = want.revision
			index, err := eng.SetQueue(ctx, c)
			return &apiv1.SetQueueResponse{Index: index}, err
		})
}

var _ = declare("GetQueue", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) GetQueue(ctx context.Context, req *apiv1.GetQueueRequest) (*apiv1.GetQueueResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.GetQueue,
		func(v *fsm.View, q *apiv1.GetQueueRequest) (*apiv1.GetQueueResponse, error) {
			namespace, name, err := convert.ParseQueueName(q.GetName())
			if err != nil {
				return nil, err
			}
			one, err := v.Queue(namespace, name)
			if err != nil {
				return nil, convert.Refuse(fsm.CodeNotFound,
					"no queue "+name+" in namespace "+namespace+"; list queues with `fanfold queue list`")
			}
			res := &apiv1.GetQueueResponse{Queue: convert.Queue(&one), Index: v.Index()}
			s.addWaits(res.GetQueue())
			return res, nil
		})
}

// addWaits fills in how long the oldest task of each queue has waited, and how many tasks wait for
// isolation.
func (s *server) addWaits(queues ...*apiv1.Queue) {
	now, since := s.host.Status().ElapsedMS, map[[2]string]fsm.QueueStats{}
	for _, l := range s.host.Machine().Lines() {
		since[[2]string{l.Namespace, l.Name}] = l
	}
	for _, q := range queues {
		l := since[[2]string{q.GetNamespace(), q.GetName()}]
		q.Isolated = l.Isolated
		if l.OldestMS != 0 && now != 0 {
			q.OldestWaitMs = max(0, now-l.OldestMS)
		}
		if l.ThrottledMS != 0 && now != 0 {
			q.ThrottledWaitMs = max(0, now-l.ThrottledMS)
		}
	}
}

var _ = declare("SetBudget", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) SetBudget(ctx context.Context, req *apiv1.SetBudgetRequest) (*apiv1.SetBudgetResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetBudget,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetBudgetRequest) (*apiv1.SetBudgetResponse, error) {
			index, err := eng.SetBudget(ctx, convert.ParseBudget(q.GetBudget()))
			return &apiv1.SetBudgetResponse{Index: index}, err
		})
}

var _ = declare("GetBudget", policy{roles: authz.Read, scope: authz.Cluster})

func (s *server) GetBudget(ctx context.Context, req *apiv1.GetBudgetRequest) (*apiv1.GetBudgetResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.GetBudget,
		func(v *fsm.View, _ *apiv1.GetBudgetRequest) (*apiv1.GetBudgetResponse, error) {
			b, used, err := v.Budget()
			return &apiv1.GetBudgetResponse{
				Budget: &apiv1.Budget{Jobs: b.Jobs, Bytes: b.Bytes}, Used: convert.Usage(used), Index: v.Index(),
			}, err
		})
}

var _ = declare("ListQueues", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListQueues(ctx context.Context, req *apiv1.ListQueuesRequest) (*apiv1.ListQueuesResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListQueues,
		func(v *fsm.View, q *apiv1.ListQueuesRequest) (*apiv1.ListQueuesResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			all, err := v.Queues()
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListQueuesResponse{Index: v.Index()}
			for i := range all {
				if all[i].Namespace == ns {
					res.Queues = append(res.Queues, convert.Queue(&all[i]))
				}
			}
			s.addWaits(res.GetQueues()...)
			return res, nil
		})
}

var _ = declare("SetLimit", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: limitQueues})

func (s *server) SetLimit(ctx context.Context, req *apiv1.SetLimitRequest) (*apiv1.SetLimitResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetLimit,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetLimitRequest) (*apiv1.SetLimitResponse, error) {
			if err := checkLimitValues(q); err != nil {
				return nil, err
			}
			l, err := convert.ParseLimit(q.GetLimit())
			if err != nil {
				return nil, err
			}
			want, err := s.admit(condition{q.GetCreateOnly(), q.GetExpectedRevision()}, "such a limit", l)
			if err != nil {
				return nil, err
			}
			c := &fsmpb.SetLimit{Limit: l, CreateOnly: want.createOnly, ExpectedRevision: want.revision}
			index, err := eng.SetLimit(ctx, c)
			return &apiv1.SetLimitResponse{Index: index}, err
		})
}

var _ = declare("DeleteLimit", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: limitQueues})

func (s *server) DeleteLimit(ctx context.Context, req *apiv1.DeleteLimitRequest) (*apiv1.DeleteLimitResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteLimit,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DeleteLimitRequest) (*apiv1.DeleteLimitResponse, error) {
			l, err := convert.ParseLimit(q.GetLimit())
			if err != nil {
				return nil, err
			}
			index, err := eng.DeleteLimit(ctx, l)
			return &apiv1.DeleteLimitResponse{Index: index}, err
		})
}

// limitQueues counts a limit on a task as affecting every queue, because it applies in all of them.
func limitQueues(e *affectedQueues, msg proto.Message) {
	if msg.(interface{ GetLimit() *apiv1.Limit }).GetLimit().GetScope() != "QUEUE" {
		e.addAny()
	}
}

var _ = declare("ListLimits", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListLimits(ctx context.Context, req *apiv1.ListLimitsRequest) (*apiv1.ListLimitsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListLimits,
		func(v *fsm.View, q *apiv1.ListLimitsRequest) (*apiv1.ListLimitsResponse, error) {
			namespace, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			status := s.host.Status()
			now := cmp.Or(status.WallMS, status.ClockMS)
			limits, err := v.LimitsAt(namespace, now)
			if err != nil {
				return nil, err
			}
			pauses, err := v.PausesAt(namespace, now)
			var all []*apiv1.LimitStatus
			for _, l := range append(limits, pauses...) {
				all = append(all, &apiv1.LimitStatus{
					Limit: convert.Limit(l.Limit), Held: l.Held, Partitions: l.Partitions,
					Full: l.Full, FreeMs: l.FreeMS, Revision: l.Revision,
				})
			}
			n := len(limits)
			return &apiv1.ListLimitsResponse{Limits: all[:n:n], Pauses: all[n:], Index: v.Index()}, err
		})
}
