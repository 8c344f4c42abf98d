package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("StartBulk", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, target: bulkTarget, queues: namedQueues,
})

// bulkTarget makes a token that is scoped to queues name one of them in the filter.
func bulkTarget(s *server, a *authz.Actor, msg proto.Message) *authz.Target {
	at := creationTarget(s, a, msg)
	at.Queues = []string{bulkQueue(msg.(*apiv1.StartBulkRequest))}
	return at
}

func bulkQueue(q *apiv1.StartBulkRequest) string {
	return cmp.Or(q.GetOperation().GetFilter().GetQueue(), anyQueue)
}

// stoppedQueues lets a token stop only the bulk operations that it could have started.
func stoppedQueues(e *affectedQueues, msg proto.Message) {
	id, _ := convert.ParseJobID(msg.(*apiv1.StopRedriveRequest).GetId()) // the handler reports that
	list, _ := bulk.List(e.view(), e.namespace)
	at := slices.IndexFunc(list, func(status *apiv1.BulkStatus) bool { return status.GetId() == id.String() })
	if at < 0 { // it may be a stored redrive, of any queue
		e.addAny()
		return
	}
	e.queues = append(e.queues, bulkQueue(list[at].GetRequest()))
}

func (s *server) StartBulk(ctx context.Context, req *apiv1.StartBulkRequest) (*apiv1.StartBulkResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.StartBulk, s.startBulk)
}

func (s *server) startBulk(
	ctx context.Context, eng *engine.Engine, q *apiv1.StartBulkRequest,
) (*apiv1.StartBulkResponse, error) {
	if len(q.GetReason()) > convert.ReasonMax {
		return nil, convert.TooLarge("the reason is %d bytes; the maximum is %d", len(q.GetReason()), convert.ReasonMax)
	}
	id, err := convert.ParseJobID(cmp.Or(q.GetId(), ulid.Make().String()))
	if err != nil {
		return nil, err
	}
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	c, err := bulk.Command(s.host.Machine(), id, ns, q)
	if err != nil {
		return nil, err
	}
	existing, index, err := eng.StartRedrive(ctx, c)
	// The cutoff is in milliseconds. What the caller submits after this answer must fall into the next.
	time.Sleep(time.Millisecond)
	return &apiv1.StartBulkResponse{Id: id.String(), Existing: existing, Index: index}, err
}

var _ = declare("StopRedrive", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, queues: stoppedQueues,
})

func (s *server) StopRedrive(ctx context.Context, req *apiv1.StopRedriveRequest) (*apiv1.StopRedriveResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.StopRedrive,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.StopRedriveRequest) (*apiv1.StopRedriveResponse, error) {
			id, err := convert.ParseJobID(q.GetId())
			if err != nil {
				return nil, err
			}
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			ended, index, err := eng.StopRedrive(ctx, ns, id)
			return &apiv1.StopRedriveResponse{Index: index, Ended: ended}, err
		})
}

var _ = declare("PreviewBulk", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) PreviewBulk(ctx context.Context, req *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	return serveRead(ctx, s, req, false, apiv1connect.FanfoldClient.PreviewBulk, s.previewBulk)
}

func (s *server) previewBulk(v *fsm.View, q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err == nil && len(q.GetJobs()) == 0 { // the calls for single jobs need no upgrade
		err = s.requireVersion(fsm.VersionBulk, "a bulk operation")
	}
	if err != nil {
		return nil, err
	}
	return bulk.Preview(s.host.Machine(), v, ns, q)
}

var _ = declare("ListBulks", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListBulks(ctx context.Context, req *apiv1.ListBulksRequest) (*apiv1.ListBulksResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListBulks,
		func(v *fsm.View, q *apiv1.ListBulksRequest) (*apiv1.ListBulksResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			list, err := bulk.List(v, ns)
			return &apiv1.ListBulksResponse{Bulks: list, Index: v.Index()}, err
		})
}
