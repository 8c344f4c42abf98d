package api

import (
	"context"
	"fmt"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ForkJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true})

// ForkJob begins a job that goes on from a step of another.
func (s *server) ForkJob(ctx context.Context, req *connect.Request[apiv1.ForkJobRequest]) (*connect.Response[apiv1.ForkJobResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ForkJob, s.forkJob)
}

func (s *server) forkJob(ctx context.Context, eng *engine.Engine, q *apiv1.ForkJobRequest) (*apiv1.ForkJobResponse, error) {
	old, err := s.steered(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	id := fsm.JobID(ulid.Make())
	if q.GetNewId() != "" {
		if id, err = jobIDOf(q.GetNewId()); err != nil {
			return nil, err
		}
	}
	f, namespace, _, err := s.prepareFork(ctx, eng, old, q)
	if err != nil {
		return nil, err
	}
	options, err := proto.MarshalOptions{Deterministic: true}.Marshal(f.Options)
	if err != nil {
		return nil, err
	}
	value, err := uploaded(engine.For(ctx, namespace), eng, f.Input)
	if err != nil {
		return nil, err
	}
	answers, index, err := eng.Submit(ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: namespace, Graph: f.Graph, Input: value, Options: options}})
	if err != nil {
		return nil, err
	}
	if no := answers[0].Refusal; no != nil {
		return nil, no
	}
	return &apiv1.ForkJobResponse{Id: answers[0].Job.String(), Index: index}, nil
}

// forkOptions are the fields that a fork and its dry run have in common.
type forkOptions interface {
	GetFrom() string
	GetInput() *apiv1.Value
	GetResults() map[string][]byte
}

// prepareFork checks a fork and builds the new job from the state at index. It changes nothing.
func (s *server) prepareFork(ctx context.Context, eng *engine.Engine, old fsm.JobID, q forkOptions) (f *fsm.Fork, namespace string, index uint64, err error) {
	var input []byte
	if q.GetInput() != nil {
		value, err := valueOf("the input", q.GetInput())
		if err != nil {
			return nil, "", 0, err
		}
		if value.GetBlob() != nil {
			return nil, "", 0, tooLarge("the input of a forked job is limited to %d bytes: pass a reference to large data", inlineMax)
		}
		input = value.GetInline()
	}
	for name, result := range q.GetResults() {
		if !validJSON(result) {
			return nil, "", 0, invalidJSON(fmt.Sprintf("the result of step %.64q", name), result)
		}
	}
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, "", 0, err
	}
	v := s.h.Machine().View()
	defer v.Close()
	namespace, _, err = v.JobHead(old)
	if err != nil {
		return nil, "", 0, err
	}
	f, err = v.Fork(old, q.GetFrom(), input, q.GetResults())
	if err != nil {
		return nil, "", 0, err
	}
	job := &apiv1.Job{Namespace: namespace, Graph: f.Graph}
	if err := s.mayAdd(actorOf(ctx), job); err != nil {
		return nil, "", 0, err
	}
	f.Graph = job.Graph
	return f, namespace, v.Index(), nil
}
