package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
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
func (s *server) ExplainTask(ctx context.Context, req *apiv1.ExplainTaskRequest) (*apiv1.ExplainTaskResponse, error) {
	short, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	res, err := onLeader(short, s, req, apiv1connect.FanfoldClient.ExplainTask, s.explainTask)
	if err == nil || isForwarded(ctx) || ctx.Err() != nil || !noQuorum(err) {
		return res, err
	}
	if denied := s.authorize(ctx, req); denied != nil { // a caller that cannot be checked gets NO_LEADER too
		return nil, s.fail(denied)
	}
	stale, viewErr := withView(ctx, s, req, explainTask)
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
	return stale, nil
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
	res, err := withView(ctx, s, q, explainTask)
	if err != nil {
		return nil, err
	}
	own := &apiv1.Blocker{Id: res.Id, Step: res.Step, Reasons: res.Reasons}
	chain, err := s.followAwaits(ctx, eng, q.GetNamespace(), append([]*apiv1.Blocker{own}, res.Chain...))
	if err != nil {
		return nil, err
	}
	cause := chain[len(chain)-1]
	if err := s.explainStarvation(ctx, eng, cause); err != nil {
		return nil, err
	}
	res.Reasons, res.Chain = own.Reasons, chain[1:]
	if r := cause.Reasons[0]; cause != own && r.GetCode() == string(fsm.WhyDeadlock) { // for clients that read only the reasons
		res.Reasons = slices.Insert(res.Reasons, 0, r)
	}
	return res, nil
}

func explainTask(v *fsm.View, q *apiv1.ExplainTaskRequest) (*apiv1.ExplainTaskResponse, error) {
	id, err := existingJob(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	chain, err := v.Chain(id, q.GetStep(), q.Shard)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, convert.Refuse(fsm.CodeNotFound, "the job has no such step or item; `fanfold job show` lists its steps")
	} else if err != nil {
		return nil, err
	}
	all := convert.Blockers(chain)
	return &apiv1.ExplainTaskResponse{
		Id: all[0].Id, JobState: all[0].JobState, Step: all[0].Step, Shard: chain[0].Shard, State: all[0].State,
		Reasons: all[0].Reasons, Chain: all[1:], Index: v.Index(), NowMs: v.WallMS(),
	}, nil
}

// followAwaits adds what only the leader's progress reports show: how far the attempt at the end of
// a chain is, and that its handler is blocked on another job. The chain then continues with that job.
func (s *server) followAwaits(ctx context.Context, eng *engine.Engine, namespace string, chain []*apiv1.Blocker) ([]*apiv1.Blocker, error) {
	for {
		last := chain[len(chain)-1]
		if err := addReasonProgress(ctx, eng, last.Reasons); err != nil {
			return nil, err
		}
		i := slices.IndexFunc(last.Reasons, func(r *apiv1.Reason) bool { return r.GetProgress().GetAwaiting() != "" })
		if i < 0 {
			return chain, nil
		}
		awaited := last.Reasons[i].Progress.Awaiting
		last.Reasons = append(last.Reasons, &apiv1.Reason{Code: "AWAITING", Job: awaited,
			Text: "its handler is waiting for the result of job " + awaited + ", and keeps its slot meanwhile"})
		for _, next := range s.chainOfAwaited(awaited, namespace) {
			var end fsm.Reason
			switch {
			case slices.ContainsFunc(chain, func(b *apiv1.Blocker) bool { return b.Id == next.Id && b.Step == next.Step }):
				end = fsm.Deadlock(next.Id)
			case len(chain) >= fsm.MaxChain:
				end = fsm.ChainCut(next.Id)
			default:
				chain = append(chain, next)
				continue
			}
			last = chain[len(chain)-1]
			last.Reasons = slices.Insert(last.Reasons, 0, convert.Reason(&end))
			return chain, nil
		}
		if chain[len(chain)-1] == last {
			return chain, nil
		}
	}
}

// chainOfAwaited explains a job that a handler awaits. It returns nil if the job has finished or is
// in another namespace.
func (s *server) chainOfAwaited(job, namespace string) []*apiv1.Blocker {
	v := s.host.Machine().View()
	defer v.Close()
	id, err := existingJob(v, job, namespace)
	if err != nil {
		return nil
	}
	chain, err := v.Chain(id, "", nil)
	if err != nil || chain[0].JobState.Ended() {
		return nil
	}
	return convert.Blockers(chain)
}

// explainStarvation adds a deadlock to a task that needs a slot, if every slot is held by a handler
// that awaits another job.
func (s *server) explainStarvation(ctx context.Context, eng *engine.Engine, b *apiv1.Blocker) error {
	i := slices.IndexFunc(b.Reasons, func(r *apiv1.Reason) bool { return r.GetCode() == string(fsm.WhyNoFreeSlot) })
	if i < 0 {
		return nil
	}
	id, err := convert.ParseJobID(b.Id)
	if err != nil {
		return err
	}
	v := s.host.Machine().View()
	sessions, fences, err := v.SlotHolders(id, b.Step)
	v.Close()
	if err != nil || len(fences) == 0 {
		return nil
	}
	progress, err := eng.ProgressOf(ctx, sessions)
	if err != nil || slices.ContainsFunc(fences, func(f fsm.Fence) bool { return progress[f].Awaiting == "" }) {
		return err
	}
	queue := b.Reasons[i].Queue
	b.Reasons = slices.Insert(b.Reasons, 0, &apiv1.Reason{Code: string(fsm.WhyDeadlock), Queue: queue, Job: b.Id, Text: fmt.Sprintf(
		"likely deadlock: job %s needs a slot in queue %s, and every slot is held by a task that awaits another job; "+
			"add a worker, give the awaited task a queue of its own, or run it as a child job (ThenJob)", b.Id, queue)})
	return nil
}
