package api

import (
	"cmp"
	"context"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("SendSignal", policy{roles: authz.Submit, scope: authz.Namespace, queues: signalQueues})

func (s *server) SendSignal(ctx context.Context, req *connect.Request[apiv1.SendSignalRequest]) (*connect.Response[apiv1.SendSignalResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SendSignal,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SendSignalRequest) (*apiv1.SendSignalResponse, error) {
			namespace, err := namespaceOf(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			c := &fsmpb.SendSignal{
				Namespace: namespace, Name: q.GetName(), JobKey: q.GetJobKey(), Unique: q.GetUnique(), Workflow: q.GetWorkflow(),
				Subject: q.GetSubject(), Value: q.GetValue(), Key: q.GetKey(), By: q.GetBy(),
			}
			complete(ctx, c)
			if q.GetId() != "" {
				id, err := s.jobIn(q.GetId(), q.GetNamespace())
				if err != nil {
					return nil, err
				}
				c.Job = id[:]
			}
			if err := s.signalsKnown(); err != nil {
				return nil, err
			}
			if err := s.suits(c, c.Value); err != nil {
				return nil, err
			}
			job, existing, index, err := eng.Signal(ctx, c)
			res := &apiv1.SendSignalResponse{Index: index, Existing: existing}
			if !job.IsZero() {
				res.Id = job.String()
			}
			return res, err
		})
}

// signalQueues adds the queues of every job that may receive a signal.
func signalQueues(e *effects, msg proto.Message) {
	q := msg.(*apiv1.SendSignalRequest)
	e.jobNamed(q.GetId())
	e.keyed(q.GetJobKey(), q.GetWorkflow(), q.GetUnique())
	if q.GetSubject() != "" {
		e.addAny()
	}
}

// suits refuses values of a signal that a person has mistyped, where the job would take them for a no.
func (s *server) suits(c *fsmpb.SendSignal, values ...[]byte) error {
	v := s.h.Machine().View()
	defer v.Close()
	g, err := v.Listener(c)
	if err != nil || g == nil {
		return err
	}
	for _, value := range values {
		if err := g.Suits(c.Name, value); err != nil {
			return invalid("%v", err)
		}
	}
	return nil
}

// complete fills in who sends a signal, and a value where there is none.
func complete(ctx context.Context, c *fsmpb.SendSignal) {
	if a := actorOf(ctx); a != nil { // whoever says more has no proof of it
		c.By = cmp.Or(a.by.noted(), a.by.Certificate, c.By)
	}
	if len(c.Value) == 0 {
		c.Value = []byte("null")
	}
}

// submitWithSignal submits a job to which a signal comes along, in one entry.
func (s *server) submitWithSignal(ctx context.Context, eng *engine.Engine, q *apiv1.JobSignal, job *fsmpb.SubmitJob, r *apiv1.SubmitResult) {
	c := &fsmpb.SendSignal{Namespace: job.Namespace, Name: q.GetName(), Value: q.GetValue(), Key: q.GetKey(), By: q.GetBy(), Start: job}
	complete(ctx, c)
	if c.Key == "" {
		c.Key = "~" + r.GetId() // a call that is repeated has the same job
	}
	err := s.signalsKnown()
	if err == nil {
		var id fsm.JobID
		if id, r.Existing, _, err = eng.Signal(ctx, c); err == nil {
			r.Id = id.String()
		}
	}
	if err != nil {
		r.Error = s.info(err)
	}
}
