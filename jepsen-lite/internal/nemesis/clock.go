package nemesis

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func init() {
	register(Nemesis{
		Name: "clock-offset", About: "skew each node's wall clock by a different amount, up to a minute",
		Least: time.Second, Most: 5 * time.Second, Inside: true,
		Strike: ordered(func(_ context.Context, s *testcluster.Site, r *rand.Rand) (map[*testcluster.Node]faultclient.Order, error) {
			orders := map[*testcluster.Node]faultclient.Order{}
			for _, n := range s.Nodes {
				orders[n] = clock(faultclient.Clock{Offset: time.Duration(r.Int64N(int64(2*time.Minute))) - time.Minute})
			}
			return orders, nil
		}, misread, "clock readings were skewed"),
	})
	register(Nemesis{
		Name: "clock-jump",
		About: "make the leader's wall clock jump by an hour, drift or freeze; " +
			"or do so on a follower, and make it the leader",
		Least: time.Second, Most: 4 * time.Second, Inside: true,
		Strike: jumpClock,
	})
	register(Nemesis{
		Name: "clock-freeze", About: "freeze a node's wall clock, usually the leader's", Least: 2 * time.Second, Most: 6 * time.Second, Inside: true,
		Strike: ordered(func(ctx context.Context, s *testcluster.Site, r *rand.Rand) (map[*testcluster.Node]faultclient.Order, error) {
			n, err := leaderOrAny(ctx, s, r)
			return map[*testcluster.Node]faultclient.Order{n: clock(faultclient.Clock{Frozen: true})}, err
		}, misread, "clock readings were frozen"),
	})
	register(Nemesis{
		Name:  "drop-replies",
		About: "drop a third of all API responses, after the calls have taken effect",
		Least: time.Second, Most: 4 * time.Second, Inside: true,
		Strike: ordered(func(_ context.Context, s *testcluster.Site, _ *rand.Rand) (map[*testcluster.Node]faultclient.Order, error) {
			orders := map[*testcluster.Node]faultclient.Order{}
			for _, n := range s.Nodes {
				orders[n] = faultclient.Order{DropReplies: 0.3}
			}
			return orders, nil
		}, func(e faultclient.Effects) int64 { return e.Dropped }, "responses were dropped"),
	})
}

// jumpClock disturbs the clock of the leader, or of a random node that it then makes the leader.
// This covers both a jump during a term and a term that starts with a wrong clock.
func jumpClock(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n, err := s.AwaitLeader(ctx)
	if err != nil {
		return "", nil, err
	}
	other := r.IntN(3) == 0
	if other {
		n = s.Nodes[r.IntN(len(s.Nodes))]
	}
	wrong := []faultclient.Clock{
		{Offset: time.Hour}, {Offset: -time.Hour}, {Offset: time.Hour}, {Offset: -time.Hour}, {Drift: 3}, {Drift: -0.9},
		{Frozen: true},
	}[r.IntN(7)]
	target, heal, err := ordered(func(context.Context, *testcluster.Site, *rand.Rand) (map[*testcluster.Node]faultclient.Order, error) {
		return map[*testcluster.Node]faultclient.Order{n: clock(wrong)}, nil
	}, misread, "clock readings were wrong")(ctx, s, r)
	if err != nil || !other {
		return target, heal, err
	}
	handed, err := handOver(ctx, s, n)
	if err != nil {
		return "", nil, errors.Join(err, lift(ctx, n))
	}
	return target + handed, heal, nil
}

// handOver tries to transfer leadership to a node, and returns a suffix for the fault's
// description.
func handOver(ctx context.Context, s *testcluster.Site, to *testcluster.Node) (string, error) {
	from, err := s.AwaitLeader(ctx)
	if err != nil || from == to {
		return "", err
	}
	api, err := s.API(from)
	if err != nil {
		return "", err
	}
	if _, err = api.TransferLeadership(ctx, &apiv1.TransferLeadershipRequest{To: to.ID}); err != nil {
		if _, ok := errors.AsType[*connect.Error](err); ok {
			return ", which did not become the leader", nil
		}
		return "", err
	}
	return ", which became the leader", nil
}

func lift(ctx context.Context, n *testcluster.Node) error {
	_, err := give(ctx, n, faultclient.Order{})
	return err
}

func clock(c faultclient.Clock) faultclient.Order { return faultclient.Order{Clock: c} }

func misread(e faultclient.Effects) int64 { return e.Misread }
