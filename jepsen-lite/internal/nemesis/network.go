package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
)

func init() {
	register(Nemesis{
		Name: "partition-one", About: "isolate a random node from all nodes, clients and workers", Least: time.Second, Most: 4 * time.Second,
		Strike: func(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			return cut(s, []string{s.Nodes[r.IntN(len(s.Nodes))].ID}, s.Hosts(), both)
		},
	})
	register(Nemesis{
		Name: "partition-leader", About: "isolate the leader from the other nodes; clients and workers still reach it",
		Least: time.Second, Most: 4 * time.Second,
		Strike: func(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
			n, err := s.AwaitLeader(ctx)
			if err != nil {
				return "", nil, err
			}
			return cut(s, []string{n.ID}, nodeIDs(s), both)
		},
	})
	register(Nemesis{
		Name:  "partition-half",
		About: "partition the nodes into a random minority and majority; clients and workers reach both",
		Least: time.Second, Most: 4 * time.Second,
		Strike: func(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			ids := nodeIDs(s)
			r.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
			return cut(s, ids[:len(ids)/2], nodeIDs(s), both)
		},
	})
	register(Nemesis{
		Name: "one-way-in", About: "block traffic from the other nodes to a random node", Least: time.Second, Most: 4 * time.Second,
		Strike: func(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			return cut(s, []string{s.Nodes[r.IntN(len(s.Nodes))].ID}, nodeIDs(s), in)
		},
	})
	register(Nemesis{
		Name: "one-way-out", About: "block traffic from a random node to the other nodes", Least: time.Second, Most: 4 * time.Second,
		Strike: func(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			return cut(s, []string{s.Nodes[r.IntN(len(s.Nodes))].ID}, nodeIDs(s), out)
		},
	})
}

func nodeIDs(s *testcluster.Site) []string {
	var ids []string
	for _, n := range s.Nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// These are the directions of a cut, as seen from the isolated hosts.
const (
	in   = 1
	out  = 2
	both = in | out
)

// cut partitions the isolated hosts from the rest of world, in the given directions.
func cut(s *testcluster.Site, isolated, world []string, ways int) (string, func(context.Context) (string, error), error) {
	var cuts links
	for _, a := range isolated {
		for _, b := range world {
			if slices.Contains(isolated, b) {
				continue
			}
			if ways&out != 0 {
				cuts = append(cuts, [2]string{a, b})
			}
			if ways&in != 0 {
				cuts = append(cuts, [2]string{b, a})
			}
		}
	}
	return cuts.strike(s, strings.Join(isolated, "+"), netem.Fault{Cut: true})
}

func held(s *testcluster.Site, all links) (n int64) {
	for _, l := range all {
		n += s.Net.Held(l[0], l[1])
	}
	return n
}

func init() {
	register(Nemesis{
		Name: "bridge", About: "partition the nodes into two halves, with one node that reaches both", Least: time.Second, Most: 4 * time.Second,
		Strike: bridge,
	})
	register(Nemesis{
		Name:  "ring",
		About: "connect each node only to its neighbors in a ring, so that majorities overlap; with 3 nodes, block one link",
		Least: time.Second, Most: 4 * time.Second,
		Strike: ring,
	})
	register(Nemesis{
		Name: "flap", About: "disconnect and reconnect a random node five times a second", Least: 2 * time.Second, Most: 4 * time.Second,
		Strike: flap,
	})
	register(Nemesis{
		Name: "slow-net", About: "add 25 to 125 ms of latency between nodes", Least: 2 * time.Second, Most: 5 * time.Second,
		Strike: shaped(netem.Fault{Delay: 25 * time.Millisecond, Jitter: 100 * time.Millisecond}),
	})
	register(Nemesis{
		Name: "throttle", About: "limit the bandwidth between nodes to 32 KB/s", Least: 2 * time.Second, Most: 5 * time.Second,
		Strike: shaped(netem.Fault{BytesPerSecond: 32 << 10}),
	})
	register(Nemesis{
		Name: "reset", About: "reset all TCP connections of a random node", Least: 10 * time.Millisecond, Most: 100 * time.Millisecond,
		Strike: reset,
	})
}

// links is a list of directed host pairs.
type links [][2]string

func (all links) set(s *testcluster.Site, f netem.Fault) {
	for _, l := range all {
		s.Net.Set(l[0], l[1], f)
	}
}

// strike sets a fault on the links. Its effect is the number of bytes that they held back or
// throttled.
func (all links) strike(s *testcluster.Site, target string, f netem.Fault) (string, func(context.Context) (string, error), error) {
	before := held(s, all)
	moved := forwarded(s, all)
	all.set(s, f)
	return target, func(context.Context) (string, error) {
		all.set(s, netem.Fault{})
		switch h := held(s, all) - before; {
		case h > 0:
			return fmt.Sprintf("%d bytes were blocked or delayed", h), nil
		case f.BytesPerSecond > 0 && forwarded(s, all) > moved:
			return fmt.Sprintf("%d bytes were throttled to %d B/s per link", forwarded(s, all)-moved, f.BytesPerSecond), nil
		}
		return "", nil
	}, nil
}

func forwarded(s *testcluster.Site, all links) (n int64) {
	for _, l := range all {
		n += s.Net.Forwarded(l[0], l[1])
	}
	return n
}

func bridge(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	ids := nodeIDs(s)
	r.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	middle, rest := ids[0], ids[1:]
	left, right := rest[:len(rest)/2], rest[len(rest)/2:]
	var cuts links
	for _, a := range left {
		for _, b := range right {
			cuts = append(cuts, [2]string{a, b}, [2]string{b, a})
		}
	}
	return cuts.strike(s, strings.Join(left, "+")+" "+middle+" "+strings.Join(right, "+"), netem.Fault{Cut: true})
}

func ring(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	ids := nodeIDs(s)
	r.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	var cuts links
	for i := range ids {
		for j := range ids {
			// With three nodes all are neighbors, so cut between the first and the last.
			far := (i-j+len(ids))%len(ids) > 1 && (j-i+len(ids))%len(ids) > 1
			if far || (len(ids) == 3 && i+j == 2 && i != j) {
				cuts = append(cuts, [2]string{ids[i], ids[j]})
			}
		}
	}
	return cuts.strike(s, strings.Join(ids, "-"), netem.Fault{Cut: true})
}

func shaped(f netem.Fault) func(context.Context, *testcluster.Site, *rand.Rand) (string, func(context.Context) (string, error), error) {
	return func(_ context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
		var all links
		for _, a := range nodeIDs(s) {
			for _, b := range nodeIDs(s) {
				if a != b {
					all = append(all, [2]string{a, b})
				}
			}
		}
		return all.strike(s, f.String(), f)
	}
}

// flapEvery is how long a flapping link stays cut, and then connected.
const flapEvery = 100 * time.Millisecond

func flap(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	id := s.Nodes[r.IntN(len(s.Nodes))].ID
	var cuts links
	for _, other := range s.Hosts() {
		if other != id {
			cuts = append(cuts, [2]string{id, other}, [2]string{other, id})
		}
	}
	flapping, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan int)
	before := held(s, cuts)
	go func() {
		n := 0
		for ticker := time.NewTicker(flapEvery); ; n++ {
			cuts.set(s, netem.Fault{Cut: n%2 == 0})
			select {
			case <-ticker.C:
			case <-flapping.Done():
				ticker.Stop()
				done <- n
				return
			}
		}
	}()
	return id, func(context.Context) (string, error) {
		cancel()
		n := <-done
		cuts.set(s, netem.Fault{})
		if h := held(s, cuts) - before; h > 0 {
			return fmt.Sprintf("%d link changes, %d bytes were blocked", n, h), nil
		}
		return "", nil
	}, nil
}

func reset(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	id := s.Nodes[r.IntN(len(s.Nodes))].ID
	n := 0
	for _, other := range s.Hosts() {
		if other != id {
			n += s.Net.Reset(id, other)
		}
	}
	return id, func(context.Context) (string, error) {
		if n > 0 {
			return fmt.Sprintf("%d connections were reset", n), nil
		}
		return "", nil
	}, nil
}
