package nemesis

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
)

func init() {
	register(Nemesis{
		Name: "disk-slow", About: "add 20 to 200 ms to every disk write of a node, usually the leader",
		Least: time.Second, Most: 5 * time.Second, Inside: true,
		Strike: slowDisk,
	})
	register(Nemesis{
		Name:  "disk-hang",
		About: "hang a node's disk writes, usually the leader's; the node must exit, and is restarted",
		Least: time.Second, Most: 3 * time.Second, Inside: true,
		Strike: breakDisk(faultclient.Hang),
	})
	register(Nemesis{
		Name:  "disk-error",
		About: "fail a node's disk with EIO, usually the leader's; the node must exit, and is restarted",
		Least: 500 * time.Millisecond, Most: 2 * time.Second, Inside: true,
		Strike: breakDisk(faultclient.Error),
	})
	register(Nemesis{
		Name:  "disk-full",
		About: "fill the disks of some or all nodes; they exit, and are restarted before and after space is freed",
		Least: time.Second, Most: 3 * time.Second, Inside: true,
		Strike: fillDisks,
	})
}

// slowDisk makes one node's disk slow. A flush of many writes may then exceed the stall timeout. In
// that case the node exits, and healing restarts it.
func slowDisk(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n, err := leaderOrAny(ctx, s, r)
	if err != nil {
		return "", nil, err
	}
	delay := 20*time.Millisecond + time.Duration(r.Int64N(int64(180*time.Millisecond)))
	o := faultclient.Order{Disk: faultclient.Disk{Does: faultclient.Slow, Log: true, State: true, Delay: delay}}
	n.Process.Expect(true)
	before, err := give(ctx, n, o)
	if err != nil {
		return "", nil, err
	}
	return n.ID + " " + o.String(), func(ctx context.Context) (string, error) {
		code := n.Process.ExitCode()
		if code < 0 {
			after, err := give(ctx, n, faultclient.Order{})
			if err == nil {
				n.Process.Expect(false)
				if slowed := after.Minus(before).Slowed; slowed > 0 {
					return fmt.Sprintf("%d writes were delayed", slowed), nil
				}
				return "", nil
			}
			deadline, cancel := context.WithTimeout(ctx, exitTimeout)
			defer cancel()
			code = awaitExit(deadline, n)
			if code < 0 {
				return "", err
			}
		}
		if code != cluster.ExitLogStore && code != cluster.ExitStateStore {
			return "", fmt.Errorf("node %s exited with code %d because of a slow disk: see %s", n.ID, code, n.Log)
		}
		return fmt.Sprintf("%s treated its disk as hung, and exited with code %d", n.ID, code), s.StartNode(n)
	}, nil
}

// breakDisk returns a strike that makes one node's disk fail for the log, the state, or both.
func breakDisk(does faultclient.Behaviour) strike {
	return func(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
		n, err := leaderOrAny(ctx, s, r)
		if err != nil {
			return "", nil, err
		}
		part := 1 + r.IntN(3)
		o := faultclient.Order{Disk: faultclient.Disk{Does: does, Log: part&1 != 0, State: part&2 != 0}}
		n.Process.Expect(true)
		if err := giveFatal(ctx, n, o); err != nil {
			return "", nil, err
		}
		return n.ID + " " + o.String(), healFatal(s, map[*testcluster.Node]faultclient.Order{n: o}, func(_ context.Context, n *testcluster.Node) error {
			return s.StartNode(n)
		}), nil
	}
}

// fillDisks fills the disks of one or more nodes. A node that exits is first restarted on the full
// disk, as a supervisor would do, and must not exit with code 0. Then space is freed.
func fillDisks(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	o := faultclient.Order{Disk: faultclient.Disk{Does: faultclient.Full, Log: true, State: true}}
	orders := map[*testcluster.Node]faultclient.Order{}
	first, err := leaderOrAny(ctx, s, r)
	if err != nil {
		return "", nil, err
	}
	orders[first] = o
	for _, i := range r.Perm(len(s.Nodes))[:r.IntN(len(s.Nodes)+1)] {
		orders[s.Nodes[i]] = o
	}
	var ids []string
	for _, n := range s.Nodes {
		if _, ok := orders[n]; !ok {
			continue
		}
		ids = append(ids, n.ID)
		n.Process.Expect(true)
		if err := giveFatal(ctx, n, o); err != nil {
			return "", nil, err
		}
	}
	return strings.Join(ids, "+"), healFatal(s, orders, func(ctx context.Context, n *testcluster.Node) error {
		text, err := json.Marshal(o)
		if err != nil {
			return err
		}
		if err := s.StartNode(n, "--"+faultclient.FirstFlag, string(text)); err != nil {
			return err
		}
		n.Process.Expect(true)
		deadline, cancel := context.WithTimeout(ctx, exitTimeout)
		defer cancel()
		switch awaitExit(deadline, n) {
		case -1: // it had nothing to write and is still running
			return healSurvivor(ctx, n)
		case 0:
			return fmt.Errorf("node %s was started on a full disk, and exited without an error: see %s", n.ID, n.Log)
		}
		return s.StartNode(n)
	}), nil
}
