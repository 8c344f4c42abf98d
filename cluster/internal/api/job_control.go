package api

import (
	"cmp"
	"context"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("CancelJob", policy{roles: authz.Submit, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) CancelJob(ctx context.Context, req *apiv1.CancelJobRequest) (*apiv1.CancelJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CancelJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CancelJobRequest) (*apiv1.CancelJobResponse, error) {
			if len(q.GetReason()) > convert.ReasonMax {
				return nil, convert.TooLarge("the reason is %d bytes; the maximum is %d", len(q.GetReason()), convert.ReasonMax)
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if q.GetNoCompensation() { // a caller that may only submit must not skip a refund
				asOperator := &apiv1.RetryJobRequest{Id: q.GetId(), Namespace: q.GetNamespace()}
				if err := s.authorize(ctx, asOperator); err != nil {
					return nil, err
				}
			}
			if err := s.requireForce(q, fsmpb.Bulk_CANCEL, id); err != nil {
				return nil, err
			}
			c := &fsmpb.CancelJob{Job: id[:], Reason: q.GetReason(), NoCompensation: q.GetNoCompensation()}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_CancelJob{CancelJob: c}})
			return &apiv1.CancelJobResponse{State: a.State.String(), Index: index}, err
		})
}

// requireForce rejects a cancellation or deletion that reaches beyond its job, unless it is forced.
func (s *server) requireForce(q interface{ GetForce() bool }, action fsmpb.Bulk_Action, id fsm.JobID) error {
	if q.GetForce() {
		return nil
	}
	v := s.host.Machine().View()
	defer v.Close()
	cancel, _ := q.(*apiv1.CancelJobRequest)
	return bulk.RefuseJob(v, action, id, cancel.GetNoCompensation())
}

var _ = declare("RetryJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) RetryJob(ctx context.Context, req *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	if req.GetResend() && req.GetFrom() == "" {
		err := convert.Invalid("resend needs an entry to retry from")
		return nil, s.fail(cmp.Or(s.authorize(ctx, req), err))
	}
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RetryJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.RetryJob{Job: id[:], Resend: q.GetResend()}
			if c.Answers, err = convert.Answers(q.GetAnswers()); err != nil {
				return nil, err
			}
			var note string
			if c.From, note, err = s.prepareRetry(id, q.GetFrom(), c.Answers); err != nil {
				return nil, err
			}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_RetryJob{RetryJob: c}})
			res := &apiv1.RetryJobResponse{
				State: a.State.String(), Index: index, FromEntry: c.From.GetEntry(), Note: note,
			}
			if a.Job != id {
				res.Resumed = a.Job.String()
			}
			return res, err
		})
}

var _ = declare("StartJob", policy{roles: authz.Submit, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) StartJob(ctx context.Context, req *apiv1.StartJobRequest) (*apiv1.StartJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.StartJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.StartJobRequest) (*apiv1.StartJobResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if err := convert.CheckTimestamp("not_before_ms", q.GetNotBeforeMs()); err != nil {
				return nil, err
			}
			c := &fsmpb.StartJob{Job: id[:], NotBeforeMs: q.GetNotBeforeMs(), StartInMs: q.GetStartInMs()}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: c}})
			return &apiv1.StartJobResponse{State: a.State.String(), Index: index}, err
		})
}

var _ = declare("PurgeJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) PurgeJob(ctx context.Context, req *apiv1.PurgeJobRequest) (*apiv1.PurgeJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PurgeJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PurgeJobRequest) (*apiv1.PurgeJobResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if err := s.requireForce(q, fsmpb.Bulk_DELETE, id); err != nil {
				return nil, err
			}
			c := &fsmpb.PurgeJob{Job: id[:]}
			_, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PurgeJob{PurgeJob: c}})
			return &apiv1.PurgeJobResponse{Index: index}, err
		})
}

var _ = declare("RetryNow", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) RetryNow(ctx context.Context, req *apiv1.RetryNowRequest) (*apiv1.RetryNowResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.RetryNow,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.RetryNowRequest) (*apiv1.RetryNowResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.StartJob{Job: id[:], Retries: true}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_StartJob{StartJob: c}})
			return &apiv1.RetryNowResponse{Tasks: a.Count, Index: index}, err
		})
}

var _ = declare("PauseJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) PauseJob(ctx context.Context, req *apiv1.PauseJobRequest) (*apiv1.PauseJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PauseJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PauseJobRequest) (*apiv1.PauseJobResponse, error) {
			if len(q.GetReason()) > convert.ReasonMax {
				return nil, convert.TooLarge("the reason is %d bytes; the maximum is %d", len(q.GetReason()), convert.ReasonMax)
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.PauseJob{Job: id[:], Before: q.GetBefore(), Reason: q.GetReason()}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: c}})
			return &apiv1.PauseJobResponse{State: a.State.String(), Index: index}, err
		})
}

var _ = declare("ResumeJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) ResumeJob(ctx context.Context, req *apiv1.ResumeJobRequest) (*apiv1.ResumeJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ResumeJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ResumeJobRequest) (*apiv1.ResumeJobResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.PauseJob{Job: id[:], Resume: true}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_PauseJob{PauseJob: c}})
			return &apiv1.ResumeJobResponse{State: a.State.String(), Index: index}, err
		})
}

var _ = declare("SetMap", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: jobQueues})

func (s *server) SetMap(ctx context.Context, req *apiv1.SetMapRequest) (*apiv1.SetMapResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetMap,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetMapRequest) (*apiv1.SetMapResponse, error) {
			if q.MaxParallel == nil && q.Tolerate == nil {
				return nil, convert.Invalid("max_parallel or tolerate is required")
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.SetMap{Job: id[:], Step: q.GetStep(), MaxParallel: q.MaxParallel, Tolerate: q.Tolerate}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_SetMap{SetMap: c}})
			return &apiv1.SetMapResponse{State: a.State.String(), Index: index}, err
		})
}

var _ = declare("ChangeInput", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: jobQueues})

// ChangeInput replaces the input of a job, or of one of its waiting tasks.
func (s *server) ChangeInput(ctx context.Context, req *apiv1.ChangeInputRequest) (*apiv1.ChangeInputResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ChangeInput,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ChangeInputRequest) (*apiv1.ChangeInputResponse, error) {
			input, err := convert.ParseValue("the input", q.GetInput())
			if err != nil {
				return nil, err
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.ChangeInput{Job: id[:], Step: q.GetStep(), Input: input}
			if c.Answers, err = convert.Answers(q.GetAnswers()); err != nil {
				return nil, err
			}
			if err := s.askBeforeChange(id, c); err != nil {
				return nil, err
			}
			a, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_ChangeInput{ChangeInput: c}})
			return &apiv1.ChangeInputResponse{State: a.State.String(), Index: index}, err
		})
}

// askBeforeChange refuses a change in place of its log entry, while the cluster's version is too low for that.
func (s *server) askBeforeChange(id fsm.JobID, c *fsmpb.ChangeInput) error {
	if s.host.Machine().Version() >= fsm.VersionAnswers {
		return nil
	}
	v := s.host.Machine().View()
	defer v.Close()
	// The change itself reports a damaged job.
	if _, refused, _ := v.RefuseChange(id, c.Step, c.Answers); refused != nil {
		return refused
	}
	return nil
}
