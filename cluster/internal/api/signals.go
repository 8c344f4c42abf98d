package api

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("SendSignal", policy{roles: authz.Submit, scope: authz.Namespace, queues: signalQueues})

func (s *server) SendSignal(ctx context.Context, req *apiv1.SendSignalRequest) (*apiv1.SendSignalResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SendSignal,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SendSignalRequest) (*apiv1.SendSignalResponse, error) {
			namespace, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.SendSignal{
				Namespace: namespace, Name: q.GetName(), JobKey: q.GetJobKey(), Unique: q.GetUnique(), Workflow: q.GetWorkflow(),
				Subject: q.GetSubject(), Value: q.GetValue(), Key: q.GetKey(), By: q.GetBy(), Request: q.GetRequest(),
			}
			c.Sum = q.GetSum()
			fillSignalDefaults(ctx, c)
			if q.GetId() != "" {
				id, err := s.jobIn(q.GetId(), q.GetNamespace())
				if err != nil {
					return nil, err
				}
				c.Job = id[:]
			}
			if c.Wait, err = s.admitWait(c, q.GetWait()); err != nil {
				return nil, err
			}
			if err := s.checkSignalValues(eng, c, c.Value); err != nil {
				return nil, err
			}
			a, request, index, err := s.proposeSignal(ctx, eng, c)
			res := &apiv1.SendSignalResponse{Index: index, Existing: a.Existing, Request: request}
			if !a.Job.IsZero() {
				res.Id = a.Job.String()
			}
			if err == nil {
				err = s.disturbSignaled(ctx, q, res)
			}
			return res, err
		})
}

// signalQueues adds the queues of every job that may receive a signal.
func signalQueues(e *affectedQueues, msg proto.Message) {
	q := msg.(*apiv1.SendSignalRequest)
	e.addJobByID(q.GetId())
	e.addJobsByKey(q.GetJobKey(), q.GetWorkflow(), q.GetUnique())
	if q.GetSubject() != "" {
		e.addAny()
	}
}

// fillSignalDefaults sets the sender of a signal, and null as its default value.
func fillSignalDefaults(ctx context.Context, c *fsmpb.SendSignal) {
	who := authz.FromContext(ctx).Identity
	c.By = cmp.Or(who.Name(), who.Certificate, c.By) // the authenticated name overrides the claimed one
	if len(c.Value) == 0 {
		c.Value = []byte("null")
	}
}

// signalWithStart returns the command that submits a job and sends it a signal.
func (s *server) signalWithStart(
	ctx context.Context, q *apiv1.JobSignal, job *fsmpb.SubmitJob, id string,
) *fsmpb.SendSignal {
	c := &fsmpb.SendSignal{
		Namespace: job.Namespace, Name: q.GetName(), Value: q.GetValue(), Key: q.GetKey(), By: q.GetBy(), Start: job,
		Request: q.GetRequest(), Sum: q.GetSum(),
	}
	fillSignalDefaults(ctx, c)
	if c.Key == "" {
		c.Key = "~" + id // a retried call has the same job ID, and so the same key
	}
	return c
}

// submitWithSignal submits a job and sends it a signal in one entry.
func (s *server) submitWithSignal(
	ctx context.Context, eng *engine.Engine, q *apiv1.JobSignal, job *fsmpb.SubmitJob, r *apiv1.SubmitResult,
) {
	a, request, _, err := s.proposeSignal(ctx, eng, s.signalWithStart(ctx, q, job, r.GetId()))
	if err != nil {
		r.Error = s.errorInfo(err)
		return
	}
	r.Id = a.Job.String()
	r.Existing = a.Existing
	r.Request = request
}

const (
	// The default and maximum validity period of an approval link.
	linkTTLDefault = 7 * 24 * time.Hour
	linkTTLMax     = 366 * 24 * time.Hour
)

var _ = declare("CreateLink", policy{roles: authz.Submit, scope: authz.Namespace, queues: jobQueues})

func (s *server) CreateLink(ctx context.Context, req *apiv1.CreateLinkRequest) (*apiv1.CreateLinkResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CreateLink,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CreateLinkRequest) (*apiv1.CreateLinkResponse, error) {
			namespace, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if q.GetWithinMs() < 0 || q.GetWithinMs() > linkTTLMax.Milliseconds() {
				return nil, convert.Invalid("a link can be valid for at most %v", linkTTLMax)
			}
			c := &fsmpb.CreateLink{Namespace: namespace, Job: id[:], Name: q.GetName(), Sha256: q.GetSha256(),
				Person: q.GetPerson(), Asks: q.GetAsks(),
				UntilMs: s.cfg.Now().UnixMilli() + cmp.Or(q.GetWithinMs(), linkTTLDefault.Milliseconds())}
			who := authz.FromContext(ctx).Identity
			c.By = cmp.Or(who.Name(), who.Certificate)
			var values [][]byte
			for _, a := range q.GetAnswers() {
				value := a.GetValue()
				if len(value) == 0 {
					value = []byte("null")
				}
				values = append(values, value)
				c.Answers = append(c.Answers, &fsmpb.Choice{Label: a.GetLabel(), Value: value})
			}
			if to := q.GetQuestion(); to != nil {
				c.Question = &fsmpb.QuestionRef{Step: to.Step, Entry: to.Entry, Id: to.Id}
			} else {
				signal := &fsmpb.SendSignal{Job: c.Job, Namespace: namespace, Name: c.Name}
				err = s.checkSignalValues(eng, signal, values...)
			}
			if err != nil {
				return nil, err
			}
			index, err := eng.CreateLink(ctx, c)
			if c.Question != nil { // it expires with its question
				return &apiv1.CreateLinkResponse{Index: index}, err
			}
			return &apiv1.CreateLinkResponse{Index: index, UntilMs: c.UntilMs}, err
		})
}
