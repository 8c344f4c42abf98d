package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// knownMax is how many jobs one call asks for.
const knownMax = 1000

var _ = declare("KnownJobs", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// KnownJobs says which of some jobs a namespace has. Files are removed on its word, so it never reads an old state, and says in the same answer
// whose word it is.
func (s *server) KnownJobs(ctx context.Context, req *connect.Request[apiv1.KnownJobsRequest]) (*connect.Response[apiv1.KnownJobsResponse], error) {
	return reading(ctx, s, req, false, apiv1connect.FanfoldClient.KnownJobs, knownJobs)
}

func knownJobs(v *fsm.View, q *apiv1.KnownJobsRequest) (*apiv1.KnownJobsResponse, error) {
	ns, err := namespaceOf(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if len(q.GetIds()) > knownMax {
		return nil, invalid("%d jobs requested; the maximum is %d: split them into several calls", len(q.GetIds()), knownMax)
	}
	res := &apiv1.KnownJobsResponse{ClusterId: v.ClusterID(), Namespace: ns}
	for _, text := range q.GetIds() {
		id, err := jobIDOf(text)
		if err != nil {
			return nil, err
		}
		job, err := v.Job(id)
		switch {
		case errors.Is(err, fsm.ErrNotFound), err == nil && job.Namespace != ns:
			continue
		case err != nil:
			return nil, err
		}
		known := &apiv1.KnownJob{Id: text}
		if !job.PartOf.IsZero() {
			known.PartOf = job.PartOf.String()
		}
		res.Jobs = append(res.Jobs, known)
	}
	return res, nil
}
