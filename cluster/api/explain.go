package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/api/internal/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// explainTimeout is how long ExplainTask waits for a quorum or for the leader. After that, the
// missing quorum is the explanation.
const explainTimeout = 2 * time.Second

var _ = declare("ExplainTask", policy{roles: authz.Read, scope: authz.Namespace})

// ExplainTask says why a task has not finished. Without a leader, it answers from this node's
// state.
func (s *server) ExplainTask(
	ctx context.Context, req *connect.Request[apiv1.ExplainTaskRequest],
) (*connect.Response[apiv1.ExplainTaskResponse], error) {
	short, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	res, err := onLeader(short, s, req, apiv1connect.FanfoldClient.ExplainTask, s.explainTask)
	if err == nil || req.Header().Get(authz.ForwardedHeader) != "" || ctx.Err() != nil || !noQuorum(err) {
		return res, err
	}
	stale, viewErr := withView(s, req.Msg, explainTask)
	var refusal *fsm.Refusal
	switch {
	case errors.Is(viewErr, fsm.ErrNotFound), errors.As(viewErr, &refusal) && refusal.Code == fsm.CodeNotFound:
		return nil, err // a node that has just started may not know the job yet
	case viewErr != nil:
		return nil, s.fail(viewErr)
	}
	stale.Stale = true
	stale.Reasons = append([]*apiv1.Reason{{Code: "NO_QUORUM", Text: fmt.Sprintf(
		"node %s sees no leader with a quorum: no task starts or finishes until one is elected. The following "+
			"is this node's last known state", s.host.Status().NodeID)}},
		stale.Reasons...)
	return connect.NewResponse(stale), nil
}

// noQuorum reports whether err means that there is no leader, or that it did not respond in time.
func noQuorum(err error) bool {
	var ce *connect.Error
	if !errors.As(err, &ce) {
		return false
	}
	switch ce.Code() {
	case connect.CodeUnavailable, connect.CodeAborted, connect.CodeDeadlineExceeded, connect.CodeCanceled:
		return true
	}
	return false
}

func (s *server) explainTask(
	ctx context.Context, eng *engine.Engine, q *apiv1.ExplainTaskRequest,
) (*apiv1.ExplainTaskResponse, error) {
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, err
	}
	res, err := withView(s, q, explainTask)
	if err != nil {
		return nil, err
	}
	if err := addReasonProgress(ctx, eng, res.GetReasons()); err != nil {
		return nil, err
	}
	return res, s.explainAwaits(ctx, eng, q.GetNamespace(), res)
}

func explainTask(v *fsm.View, q *apiv1.ExplainTaskRequest) (*apiv1.ExplainTaskResponse, error) {
	id, err := existingJob(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	e, err := v.Explain(id, q.GetStep(), q.Shard)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, convert.Refuse(fsm.CodeNotFound, "the job has no such step or item; `fanfold job show` lists its steps")
	} else if err != nil {
		return nil, err
	}
	res := &apiv1.ExplainTaskResponse{
		Id: id.String(), JobState: e.JobState.String(), Step: e.Step, Shard: e.Shard, State: e.State.String(),
		Index: v.Index(), NowMs: v.WallMS(),
	}
	for i := range e.Reasons {
		res.Reasons = append(res.Reasons, convert.Reason(&e.Reasons[i]))
	}
	return res, nil
}

// explainAwaits adds what only the leader's progress reports show: that a handler is blocked on
// another job, and that such handlers hold every slot which that job needs.
func (s *server) explainAwaits(ctx context.Context, eng *engine.Engine, namespace string, res *apiv1.ExplainTaskResponse) error {
	starved := res
	if i := slices.IndexFunc(res.Reasons, func(r *apiv1.Reason) bool { return r.GetProgress().GetAwaiting() != "" }); i >= 0 {
		awaited := res.Reasons[i].Progress.Awaiting
		res.Reasons = append(res.Reasons, &apiv1.Reason{Code: "AWAITING", Job: awaited,
			Text: "its handler is waiting for the result of job " + awaited + ", and keeps its slot meanwhile"})
		// The awaited job may be finished and purged, or in another namespace: then there is no
		// more to say.
		starved, _ = withView(s, &apiv1.ExplainTaskRequest{Id: awaited, Namespace: namespace}, explainTask)
	}
	i := slices.IndexFunc(starved.GetReasons(), func(r *apiv1.Reason) bool { return r.GetCode() == string(fsm.WhyNoFreeSlot) })
	if i < 0 {
		return nil
	}
	id, err := convert.ParseJobID(starved.Id)
	if err != nil {
		return err
	}
	v := s.host.Machine().View()
	sessions, fences, err := v.SlotHolders(id, starved.Step)
	v.Close()
	if err != nil || len(fences) == 0 {
		return nil
	}
	progress, err := eng.ProgressOf(ctx, sessions)
	if err != nil || slices.ContainsFunc(fences, func(f fsm.Fence) bool { return progress[f].Awaiting == "" }) {
		return err
	}
	queue := starved.Reasons[i].Queue
	res.Reasons = slices.Insert(res.Reasons, 0, &apiv1.Reason{Code: "DEADLOCK", Queue: queue, Job: starved.Id, Text: fmt.Sprintf(
		"likely deadlock: job %s needs a slot in queue %s, and every slot is held by a task that awaits another job; "+
			"add a worker, give the awaited task a queue of its own, or run it as a child job (ThenJob)", starved.Id, queue)})
	return nil
}
