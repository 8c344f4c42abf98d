package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
)

// StallTimeout is how long a write may block before a node with fault injection treats its disk as
// failed.
const StallTimeout = 3 * time.Second

// orderTimeout is how long a node may take to accept an order.
const orderTimeout = 10 * time.Second

// strike is the type of Nemesis.Strike.
type strike = func(context.Context, *testcluster.Site, *rand.Rand) (string, func(context.Context) (string, error), error)

// leaderOrAny returns the leader two times out of three, and otherwise a random node.
func leaderOrAny(ctx context.Context, s *testcluster.Site, r *rand.Rand) (*testcluster.Node, error) {
	if r.IntN(3) == 0 {
		return s.Nodes[r.IntN(len(s.Nodes))], nil
	}
	return s.AwaitLeader(ctx)
}

// ordered returns a strike that sends the fault orders that choose returns, and clears them on
// healing. It reports as its effect how much the counter that count selects has grown meanwhile,
// summed over the nodes.
func ordered(
	choose func(context.Context, *testcluster.Site, *rand.Rand) (map[*testcluster.Node]faultclient.Order, error),
	count func(faultclient.Effects) int64, what string,
) strike {
	return func(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
		orders, err := choose(ctx, s, r)
		if err != nil {
			return "", nil, err
		}
		before := map[*testcluster.Node]faultclient.Effects{}
		var targets []string
		for _, n := range s.Nodes {
			o, ok := orders[n]
			if !ok {
				continue
			}
			if before[n], err = give(ctx, n, o); err != nil {
				return "", nil, err
			}
			targets = append(targets, n.ID+" "+o.String())
		}
		return strings.Join(targets, ", "), func(ctx context.Context) (string, error) {
			var total int64
			for n := range orders {
				after, err := give(ctx, n, faultclient.Order{})
				if err != nil {
					return "", err
				}
				total += count(after.Minus(before[n]))
			}
			if total == 0 {
				return "", nil
			}
			return fmt.Sprintf("%d %s", total, what), nil
		}, nil
	}
}

func give(ctx context.Context, n *testcluster.Node, o faultclient.Order) (faultclient.Effects, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	return faultclient.Give(ctx, n.Faults, o)
}

// giveFatal sends an order that may make the node exit before it replies.
func giveFatal(ctx context.Context, n *testcluster.Node, o faultclient.Order) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-n.Process.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	_, err := give(ctx, n, o)
	if err != nil && n.Process.ExitCode() >= 0 {
		return nil
	}
	return err
}

// healFatal returns the heal function for disk faults that make nodes exit. It checks that each
// exit code names the failed store. The function again restarts a node that has exited.
func healFatal(
	s *testcluster.Site, orders map[*testcluster.Node]faultclient.Order,
	again func(context.Context, *testcluster.Node) error,
) func(ctx context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		var seen []string
		deadline, cancel := context.WithTimeout(ctx, exitTimeout) // shared by all nodes
		defer cancel()
		for _, n := range s.Nodes {
			o, ok := orders[n]
			if !ok {
				continue
			}
			code := awaitExit(deadline, n)
			switch {
			case code == cluster.ExitLogStore && o.Disk.Log, code == cluster.ExitStateStore && o.Disk.State:
				seen = append(seen, fmt.Sprintf("%s exited with code %d", n.ID, code))
			case code >= 0:
				return "", fmt.Errorf("node %s exited with code %d after a disk fault, instead of %d or %d: see %s",
					n.ID, code, cluster.ExitLogStore, cluster.ExitStateStore, n.Log)
			default: // nothing was written
				if err := healSurvivor(ctx, n); err != nil {
					return "", err
				}
				continue
			}
			if err := again(ctx, n); err != nil {
				return "", err
			}
		}
		return strings.Join(seen, ", "), nil
	}
}

// exitTimeout is how long a node may take to notice that its disk has failed.
const exitTimeout = StallTimeout + 2*time.Second

// awaitExit waits for a node to exit and returns its exit code, or -1 if the context ends first.
func awaitExit(deadline context.Context, n *testcluster.Node) int {
	select {
	case <-n.Process.Done():
	case <-deadline.Done():
	}
	return n.Process.ExitCode()
}

// healSurvivor clears the fault of a node that did not notice it.
func healSurvivor(ctx context.Context, n *testcluster.Node) error {
	_, err := give(ctx, n, faultclient.Order{})
	n.Process.Expect(false)
	return err
}
