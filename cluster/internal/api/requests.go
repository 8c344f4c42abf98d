package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// proposeSignal sends a signal. For a request it also returns the request's ID.
func (s *server) proposeSignal(ctx context.Context, eng *engine.Engine, c *fsmpb.SendSignal) (a fsm.Answer, request string, index uint64, err error) {
	if !c.Request {
		a.Job, a.Existing, index, err = eng.Signal(ctx, c)
		return a, "", index, err
	}
	c.Key = cmp.Or(c.Key, "~"+rand.Text())
	a, index, err = eng.Request(ctx, c)
	return a, convert.FormatRequestID(a.Request), index, err
}

var _ = declare("AwaitReply", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) AwaitReply(ctx context.Context, req *apiv1.AwaitReplyRequest) (*apiv1.AwaitReplyResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.AwaitReply, s.awaitReply)
}

func (s *server) awaitReply(ctx context.Context, eng *engine.Engine, q *apiv1.AwaitReplyRequest) (*apiv1.AwaitReplyResponse, error) {
	id, err := convert.ParseRequestID(q.GetRequest())
	if err != nil {
		return nil, err
	}
	namespace, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	wait := time.Duration(min(max(0, q.GetWaitMs()), waitMax.Milliseconds())) * time.Millisecond
	waiter := eng.Watch()
	defer waiter.Close()
	if err := waiter.Add(ctx, id); err != nil {
		return nil, err
	}
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, err
	}
	res, err := s.readReply(namespace, id)
	if err != nil || wait == 0 || res.State != fsm.RequestPending.String() {
		return res, err
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-waiter.Ready():
		if _, err := waiter.Take(); err != nil {
			return nil, err
		}
	case <-timer.C: // a deposed leader must not keep its callers polling
		if _, err := eng.ReadIndex(ctx); err != nil {
			return nil, err
		}
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	return s.readReply(namespace, id)
}

func (s *server) readReply(namespace string, id [16]byte) (*apiv1.AwaitReplyResponse, error) {
	v := s.host.Machine().View()
	defer v.Close()
	r, err := v.Request(namespace, id)
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, convert.Refuse(fsm.CodeNotFound,
			"there is no request "+convert.FormatRequestID(id)+" in the namespace "+namespace+": an outcome is kept for 24 hours")
	} else if err != nil {
		return nil, err
	}
	return convert.RequestOutcome(r, v.Index()), nil
}
