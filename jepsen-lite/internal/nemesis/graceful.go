package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func init() {
	register(Nemesis{
		Name: "rolling-restart", About: "restart the nodes gracefully, one at a time",
		Least: 10 * time.Millisecond, Most: 100 * time.Millisecond,
		Strike: rollingRestart, Reachable: true,
	})
	register(Nemesis{
		Name: "new-ca", About: "rotate the CA and all certificates in three steps, under load",
		Least: 10 * time.Millisecond, Most: 100 * time.Millisecond, Secure: true,
		Strike: func(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
			return "all processes", func(context.Context) (string, error) { return "the old CA is no longer trusted", nil }, s.ChangeCA(ctx)
		},
	})
	register(Nemesis{
		Name: "replace", About: "replace a node with one that has an empty disk",
		Least: 10 * time.Millisecond, Most: 100 * time.Millisecond,
		Strike: replace, Proves: damaged,
	})
	register(Nemesis{
		Name: "transfer", About: "transfer leadership to another node", Least: 10 * time.Millisecond, Most: 500 * time.Millisecond,
		Strike: transfer, Reachable: true,
	})
	register(Nemesis{
		Name: "restart-worker", About: "restart a random worker gracefully, as in a deploy; it releases its tasks",
		Least: 100 * time.Millisecond, Most: time.Second,
		Reachable: true,
		Strike: func(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			w := s.Workers[r.IntN(len(s.Workers))]
			err := stop(ctx, w.Process)
			return w.ID, func(context.Context) (string, error) { return "it shut down gracefully", s.StartWorker(w) }, err
		},
	})
}

// gracefulTimeout limits a graceful operation, such as a stop or a leadership transfer.
const gracefulTimeout = 20 * time.Second

func stop(ctx context.Context, p *child.Process) error {
	ctx, cancel := context.WithTimeout(ctx, gracefulTimeout)
	defer cancel()
	return p.Stop(ctx)
}

func rollingRestart(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	var order []string
	for _, i := range r.Perm(len(s.Nodes)) {
		n := s.Nodes[i]
		order = append(order, n.ID)
		if err := stop(ctx, n.Process); err != nil {
			return "", nil, err
		}
		if err := s.StartNode(n); err != nil {
			return "", nil, err
		}
		if _, err := s.AwaitLeader(ctx); err != nil {
			return "", nil, err
		}
	}
	return strings.Join(order, ","), func(context.Context) (string, error) {
		return fmt.Sprintf("%d nodes were restarted", len(order)), nil
	}, nil
}

// replace decommissions a node and starts an empty one with the same identity.
func replace(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n := s.Nodes[r.IntN(len(s.Nodes))]
	for _, other := range s.Nodes { // the other nodes must form a majority to readmit it
		if err := awaitMember(ctx, s, other); err != nil {
			return "", nil, err
		}
	}
	if err := stop(ctx, n.Process); err != nil {
		return "", nil, err
	}
	return n.ID, func(ctx context.Context) (string, error) {
		took, err := rejoin(ctx, s, n)
		return fmt.Sprintf("it rejoined with an empty disk after %v", took), err
	}, nil
}

func transfer(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
	from, err := s.AwaitLeader(ctx)
	if err != nil {
		return "", nil, err
	}
	api, err := s.API(from)
	if err != nil {
		return "", nil, err
	}
	_, err = api.TransferLeadership(ctx, &apiv1.TransferLeadershipRequest{})
	var answered *connect.Error
	if err != nil && !errors.As(err, &answered) {
		return "", nil, err
	}
	return from.ID, func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, gracefulTimeout)
		defer cancel()
		to, err := s.AwaitLeader(ctx)
		if err != nil || to == from {
			return "", err
		}
		return to.ID + " leads", nil
	}, nil
}
