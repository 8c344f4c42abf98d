package api

import (
	"cmp"
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	// linkWithin is how long a link is good for unless it says otherwise, and linkWithinMax at most.
	linkWithin    = 7 * 24 * time.Hour
	linkWithinMax = 366 * 24 * time.Hour
)

var _ = declare("CreateLink", policy{roles: authz.Submit, scope: authz.Namespace, queues: jobQueues})

func (s *server) CreateLink(ctx context.Context, req *connect.Request[apiv1.CreateLinkRequest]) (*connect.Response[apiv1.CreateLinkResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CreateLink,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CreateLinkRequest) (*apiv1.CreateLinkResponse, error) {
			namespace, err := namespaceOf(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if q.GetWithinMs() < 0 || q.GetWithinMs() > linkWithinMax.Milliseconds() {
				return nil, invalid("a link can be valid for at most %v", linkWithinMax)
			}
			if err := s.signalsKnown(); err != nil {
				return nil, err
			}
			c := &fsmpb.CreateLink{Namespace: namespace, Job: id[:], Name: q.GetName(), Sha256: q.GetSha256(), Person: q.GetPerson(), Asks: q.GetAsks(),
				UntilMs: s.cfg.Now().UnixMilli() + cmp.Or(q.GetWithinMs(), linkWithin.Milliseconds())}
			if a := actorOf(ctx); a != nil {
				c.By = cmp.Or(a.by.noted(), a.by.Certificate)
			}
			var values [][]byte
			for _, a := range q.GetAnswers() {
				value := a.GetValue()
				if len(value) == 0 {
					value = []byte("null")
				}
				values = append(values, value)
				c.Answers = append(c.Answers, &fsmpb.Choice{Label: a.GetLabel(), Value: value})
			}
			if err := s.suits(&fsmpb.SendSignal{Job: c.Job, Namespace: namespace, Name: c.Name}, values...); err != nil {
				return nil, err
			}
			index, err := eng.CreateLink(ctx, c)
			return &apiv1.CreateLinkResponse{Index: index, UntilMs: c.UntilMs}, err
		})
}

// signalsKnown refuses what a node with the program before would stop at.
func (s *server) signalsKnown() error {
	return s.requireVersion(fsm.VersionSignals,
		"signals require a finished cluster upgrade: upgrade all nodes, then run `fanfold cluster upgrade finish`")
}
