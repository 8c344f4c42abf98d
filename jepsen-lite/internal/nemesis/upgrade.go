package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// PreviousRelease is the commit of release 0.9, from which a rolling upgrade starts.
const PreviousRelease = "8944f46b"

func init() {
	register(Nemesis{
		Name: "upgrade",
		About: "do a rolling upgrade from the previous release to this binary, " +
			"roll one node back temporarily, and finish the upgrade",
		From:   PreviousRelease,
		Proves: &Rule{"U1", "a rolling upgrade succeeds, and a node can roll back until the upgrade is finished"},
		Strike: upgrade,
	})
}

// upgrade performs the rolling upgrade of docs/upgrade.md, followers first, and rolls one node back
// and forward again. Once all nodes are upgraded, it performs a rolling restart instead.
func upgrade(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	if !slices.ContainsFunc(s.Nodes, func(n *testcluster.Node) bool { return n.Older }) {
		return rollingRestart(ctx, s, r)
	}
	leader, err := s.AwaitLeader(ctx)
	if err != nil {
		return "", nil, err
	}
	var order []*testcluster.Node
	for _, i := range r.Perm(len(s.Nodes)) {
		if s.Nodes[i] != leader {
			order = append(order, s.Nodes[i])
		}
	}
	order = append(order, leader)
	back := r.IntN(len(order))
	var did []string
	for i, n := range append(order, order[back], order[back]) {
		n.Older = i == len(order)
		if n.Older {
			did = append(did, n.ID+" back")
		} else {
			did = append(did, n.ID)
		}
		if err = restartAndCatchUp(ctx, s, n); err != nil {
			break
		}
	}
	return strings.Join(did, ", "), func(ctx context.Context) (string, error) {
		if err != nil {
			return "", &Broken{err.Error()}
		}
		return finishUpgrade(ctx, s)
	}, nil
}

// restartAndCatchUp restarts a node and waits until it has caught up.
func restartAndCatchUp(ctx context.Context, s *testcluster.Site, n *testcluster.Node) error {
	if err := stop(ctx, n.Process); err != nil {
		return err
	}
	if err := s.StartNode(n); err != nil {
		return err
	}
	return awaitMember(ctx, s, n)
}

func finishUpgrade(ctx context.Context, s *testcluster.Site) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, gracefulTimeout)
	defer cancel()
	leader, err := s.AwaitLeader(ctx)
	if err != nil {
		return "", err
	}
	api, err := s.API(leader)
	if err != nil {
		return "", err
	}
	answer, err := api.FinishUpgrade(ctx, &apiv1.FinishUpgradeRequest{})
	if refused := new(connect.Error); errors.As(err, &refused) {
		return "", &Broken{"cannot finish the upgrade: " + refused.Message()}
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("the cluster is at version %d", answer.GetVersion()), nil
}
