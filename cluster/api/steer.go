package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("PauseJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true})

func (s *server) PauseJob(ctx context.Context, req *connect.Request[apiv1.PauseJobRequest]) (*connect.Response[apiv1.PauseJobResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PauseJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PauseJobRequest) (*apiv1.PauseJobResponse, error) {
			if len(q.GetReason()) > reasonMax {
				return nil, tooLarge("the reason is %d bytes; the maximum is %d", len(q.GetReason()), reasonMax)
			}
			id, err := s.steered(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.PauseJob{Job: id[:], Before: q.GetBefore(), Reason: q.GetReason()}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: c}})
			return &apiv1.PauseJobResponse{State: a.State.String(), Index: index}, err
		})
}

var _ = declare("ResumeJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true})

func (s *server) ResumeJob(ctx context.Context, req *connect.Request[apiv1.ResumeJobRequest]) (*connect.Response[apiv1.ResumeJobResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ResumeJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ResumeJobRequest) (*apiv1.ResumeJobResponse, error) {
			id, err := s.steered(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.PauseJob{Job: id[:], Resume: true}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: c}})
			return &apiv1.ResumeJobResponse{State: a.State.String(), Index: index}, err
		})
}

var _ = declare("SetMap", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: jobQueues})

func (s *server) SetMap(ctx context.Context, req *connect.Request[apiv1.SetMapRequest]) (*connect.Response[apiv1.SetMapResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetMap,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetMapRequest) (*apiv1.SetMapResponse, error) {
			if q.MaxParallel == nil && q.Tolerate == nil {
				return nil, invalid("max_parallel or tolerate is required")
			}
			id, err := s.steered(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.SetMap{Job: id[:], Step: q.GetStep(), MaxParallel: q.MaxParallel, Tolerate: q.Tolerate}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetMap{SetMap: c}})
			return &apiv1.SetMapResponse{State: a.State.String(), Index: index}, err
		})
}

// steered is jobIn for commands that nodes with the program before would stop at.
func (s *server) steered(id, namespace string) (fsm.JobID, error) {
	job, err := s.jobIn(id, namespace)
	if err == nil {
		err = s.steers()
	}
	return job, err
}

func (s *server) steers() error {
	return s.requireVersion(fsm.VersionSteer,
		"pausing or changing a job requires a finished cluster upgrade: run `fanfold cluster upgrade finish`")
}

func pauseStatus(h *fsm.HaltView) *apiv1.PauseStatus {
	if h == nil {
		return nil
	}
	return &apiv1.PauseStatus{SinceMs: h.SinceMS, Reason: h.Reason, At: h.At, Before: h.Before}
}

var _ = declare("ChangeInput", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: jobQueues})

// ChangeInput gives a job, or one of its tasks that waits, another input.
func (s *server) ChangeInput(ctx context.Context, req *connect.Request[apiv1.ChangeInputRequest]) (*connect.Response[apiv1.ChangeInputResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ChangeInput,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ChangeInputRequest) (*apiv1.ChangeInputResponse, error) {
			input, err := valueOf("the input", q.GetInput())
			if err != nil {
				return nil, err
			}
			id, err := s.steered(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.ChangeInput{Job: id[:], Step: q.GetStep(), Input: input}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_ChangeInput{ChangeInput: c}})
			return &apiv1.ChangeInputResponse{State: a.State.String(), Index: index}, err
		})
}
