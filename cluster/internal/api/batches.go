package api

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// callbackDataMax limits the data that is added to the input of a batch's callback.
const callbackDataMax = 64 << 10

var _ = declare("CreateBatch", policy{
	roles: authz.Submit, scope: authz.Namespace, target: createBatchTarget, queues: namedQueues,
})

func (s *server) CreateBatch(ctx context.Context, req *apiv1.CreateBatchRequest) (*apiv1.CreateBatchResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CreateBatch,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CreateBatchRequest) (*apiv1.CreateBatchResponse, error) {
			id, c, err := s.createBatchOf(q, s.callScope(ctx))
			if err != nil {
				return nil, err
			}
			existing, index, err := eng.CreateBatch(ctx, c)
			return &apiv1.CreateBatchResponse{Id: id.String(), Existing: existing, Index: index}, err
		})
}

func createBatchTarget(s *server, a *authz.Actor, msg proto.Message) *authz.Target {
	q := msg.(*apiv1.CreateBatchRequest)
	at := creationTarget(s, a, msg)
	for _, callback := range []*apiv1.BatchCallback{q.GetOnSuccess(), q.GetOnComplete(), q.GetOnDeath()} {
		if callback != nil {
			at.Queues = append(at.Queues, s.pinQueues(a, at.Namespace, &callback.Graph)...)
		}
	}
	return at
}

// batchQueues adds the queues of a batch's callbacks.
func batchQueues(e *affectedQueues, msg proto.Message) {
	e.addBatch(msg.(interface{ GetId() string }).GetId())
}

func (s *server) createBatchOf(q *apiv1.CreateBatchRequest, scope []string) (fsm.BatchID, *fsmpb.CreateBatch, error) {
	id := fsm.BatchID(ulid.Make())
	var err error
	if q.GetId() != "" {
		if id, err = convert.ParseBatchID(q.GetId()); err != nil {
			return id, nil, err
		}
	}
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err == nil {
		err = convert.CheckTimestamp("expires_ms", q.GetExpiresMs())
	}
	switch {
	case err != nil:
		return id, nil, err
	case len(q.GetName()) > convert.NameMax:
		return id, nil, convert.Invalid("the batch name is %d bytes; the maximum is %d", len(q.GetName()), convert.NameMax)
	}
	if err := convert.CheckRetention("retain_ms", q.GetRetainMs()); err != nil {
		return id, nil, err
	}
	c := &fsmpb.CreateBatch{Batch: id[:], Namespace: ns, Name: q.GetName(), ExpiresMs: q.GetExpiresMs(), RetainMs: q.GetRetainMs()}
	for _, cb := range []struct {
		name string
		from *apiv1.BatchCallback
		to   **fsmpb.BatchCallback
	}{
		{"on_success", q.GetOnSuccess(), &c.OnSuccess}, {"on_complete", q.GetOnComplete(), &c.OnComplete},
		{"on_death", q.GetOnDeath(), &c.OnDeath},
	} {
		if cb.from == nil {
			continue
		}
		if *cb.to, err = s.callbackOf(cb.name, cb.from); err != nil {
			return id, nil, err
		}
		(*cb.to).CallScope = scope
	}
	return id, c, nil
}

func (s *server) callbackOf(name string, cb *apiv1.BatchCallback) (*fsmpb.BatchCallback, error) {
	if err := s.graphs.check(cb.GetGraph()); err != nil {
		return nil, err
	}
	data := cb.GetData()
	if len(data) == 0 {
		data = convert.JSONNull
	}
	switch {
	case len(data) > callbackDataMax:
		return nil, convert.TooLarge(
			"the data of %s is %d bytes; the maximum is %d: store it elsewhere and pass a reference",
			name, len(data), callbackDataMax)
	case !json.Valid(data):
		return nil, convert.InvalidJSON("the data of "+name, data)
	}
	if err := convert.CheckRetention(name+": retain_ms", cb.GetRetainMs()); err != nil {
		return nil, err
	}
	return &fsmpb.BatchCallback{Graph: cb.GetGraph(), Data: data, RetainMs: cb.GetRetainMs()}, nil
}

// batchIn parses the ID and namespace of a request, and rejects a batch that is in another
// namespace. A batch that this node does not know is left to the state machine.
func (s *server) batchIn(id, namespace string) (fsm.BatchID, error) {
	batch, err := convert.ParseBatchID(id)
	if err != nil {
		return batch, err
	}
	v := s.host.Machine().View()
	defer v.Close()
	_, err = batchOf(v, id, namespace)
	if errors.Is(err, fsm.ErrNotFound) {
		return batch, nil
	}
	return batch, err
}

// batchOf reads a batch of a namespace.
func batchOf(v *fsm.View, id, namespace string) (*fsm.BatchView, error) {
	batch, err := convert.ParseBatchID(id)
	if err != nil {
		return nil, err
	}
	ns, err := convert.ParseNamespace(namespace)
	if err != nil {
		return nil, err
	}
	b, err := v.Batch(batch)
	if err == nil && b.Namespace != ns {
		return nil, convert.Refuse(fsm.CodeNotFound, "no batch "+id+" in namespace "+ns).
			WithSubcode(subcode.UnknownBatch)
	}
	return b, err
}

// noBatch replaces fsm.ErrNotFound with an error that names the batch.
func noBatch(id string, err error) error {
	if errors.Is(err, fsm.ErrNotFound) {
		text := "no batch " + id + ": it was never created, or its retention period has ended"
		return convert.Refuse(fsm.CodeNotFound, text).WithSubcode(subcode.UnknownBatch)
	}
	return err
}

var _ = declare("CloseBatch", policy{roles: authz.Submit, scope: authz.Namespace, queues: batchQueues})

func (s *server) CloseBatch(ctx context.Context, req *apiv1.CloseBatchRequest) (*apiv1.CloseBatchResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CloseBatch,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CloseBatchRequest) (*apiv1.CloseBatchResponse, error) {
			id, err := s.batchIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			state, index, err := eng.CloseBatch(ctx, id)
			return &apiv1.CloseBatchResponse{State: state.String(), Index: index}, err
		})
}

var _ = declare("ReopenBatch", policy{roles: authz.Submit, scope: authz.Namespace, queues: batchQueues})

func (s *server) ReopenBatch(ctx context.Context, req *apiv1.ReopenBatchRequest) (*apiv1.ReopenBatchResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ReopenBatch,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ReopenBatchRequest) (*apiv1.ReopenBatchResponse, error) {
			id, err := s.batchIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			state, index, err := eng.ReopenBatch(ctx, id)
			return &apiv1.ReopenBatchResponse{State: state.String(), Index: index}, err
		})
}

var _ = declare("CancelBatch", policy{roles: authz.Submit, scope: authz.Namespace, audit: true, queues: batchQueues})

func (s *server) CancelBatch(ctx context.Context, req *apiv1.CancelBatchRequest) (*apiv1.CancelBatchResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CancelBatch,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CancelBatchRequest) (*apiv1.CancelBatchResponse, error) {
			if len(q.GetReason()) > convert.ReasonMax {
				return nil, convert.TooLarge("the reason is %d bytes; the maximum is %d", len(q.GetReason()), convert.ReasonMax)
			}
			id, err := s.batchIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			state, index, err := eng.CancelBatch(ctx, id, q.GetReason())
			return &apiv1.CancelBatchResponse{State: state.String(), Index: index}, err
		})
}

var _ = declare("PurgeBatch", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: batchQueues})

func (s *server) PurgeBatch(ctx context.Context, req *apiv1.PurgeBatchRequest) (*apiv1.PurgeBatchResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PurgeBatch,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PurgeBatchRequest) (*apiv1.PurgeBatchResponse, error) {
			id, err := s.batchIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			index, err := eng.PurgeBatch(ctx, id)
			return &apiv1.PurgeBatchResponse{Index: index}, err
		})
}

var _ = declare("GetBatch", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) GetBatch(ctx context.Context, req *apiv1.GetBatchRequest) (*apiv1.GetBatchResponse, error) {
	return serveRead(ctx, s, req, req.GetStale(), apiv1connect.FanfoldClient.GetBatch,
		func(v *fsm.View, q *apiv1.GetBatchRequest) (*apiv1.GetBatchResponse, error) {
			b, err := batchOf(v, q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, noBatch(q.GetId(), err)
			}
			return &apiv1.GetBatchResponse{Batch: convert.Batch(b), Index: v.Index()}, nil
		})
}

var _ = declare("ListBatches", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListBatches(ctx context.Context, req *apiv1.ListBatchesRequest) (*apiv1.ListBatchesResponse, error) {
	return serveRead(ctx, s, req, req.GetStale(), apiv1connect.FanfoldClient.ListBatches, listBatches)
}

func listBatches(v *fsm.View, q *apiv1.ListBatchesRequest) (*apiv1.ListBatchesResponse, error) {
	ns, size, after, err := convert.ParsePage(q, convert.ParseJobID)
	if err != nil {
		return nil, err
	}
	var state fsm.BatchState
	if q.GetState() != "" {
		var ok bool
		if state, ok = fsm.ParseBatchState(q.GetState()); !ok {
			return nil, convert.Invalid("invalid state %.32q: use OPEN, CLOSED, COMPLETE, SUCCESS, CANCELED or EXPIRED",
				q.GetState())
		}
	}
	all, next, err := v.Batches(ns, state, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListBatchesResponse{Index: v.Index()}
	for _, b := range all {
		res.Batches = append(res.Batches, convert.Batch(b))
	}
	if !next.IsZero() {
		res.NextPageToken = next.String()
	}
	return res, nil
}

var _ = declare("ListBatchJobs", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListBatchJobs(
	ctx context.Context, req *apiv1.ListBatchJobsRequest,
) (*apiv1.ListBatchJobsResponse, error) {
	return serveRead(ctx, s, req, req.GetStale(), apiv1connect.FanfoldClient.ListBatchJobs, listBatchJobs)
}

func listBatchJobs(v *fsm.View, q *apiv1.ListBatchJobsRequest) (*apiv1.ListBatchJobsResponse, error) {
	b, err := batchOf(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, noBatch(q.GetId(), err)
	}
	var state fsm.JobState
	if q.GetState() != "" {
		var ok bool
		if state, ok = fsm.ParseJobState(q.GetState()); !ok {
			return nil, convert.Invalid("invalid state %.32q: use RUNNING, SUCCESS, FAILURE or CANCELED", q.GetState())
		}
	}
	_, size, after, err := convert.ParsePage(q, convert.ParseJobID)
	if err != nil {
		return nil, err
	}
	jobs, next, err := v.BatchJobs(b.ID, state, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListBatchJobsResponse{Index: v.Index()}
	for _, j := range jobs {
		res.Jobs = append(res.Jobs, &apiv1.BatchJob{Id: j.ID.String(), State: j.State.String()})
	}
	if !next.IsZero() {
		res.NextPageToken = next.String()
	}
	return res, nil
}
