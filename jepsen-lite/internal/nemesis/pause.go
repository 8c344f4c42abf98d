package nemesis

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
)

func init() {
	register(Nemesis{
		Name: "pause-leader", About: "freeze the leader (SIGSTOP) for longer than the election timeout", Least: time.Second, Most: 6 * time.Second,
		Strike: func(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
			n, err := s.AwaitLeader(ctx)
			if err != nil {
				return "", nil, err
			}
			return pause(n.ID, n.Process)
		},
	})
	register(Nemesis{
		Name: "pause-one", About: "freeze a random node for longer than the election timeout", Least: time.Second, Most: 6 * time.Second,
		Strike: func(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			n := s.Nodes[r.IntN(len(s.Nodes))]
			return pause(n.ID, n.Process)
		},
	})
	register(Nemesis{
		Name: "pause-worker", About: "freeze a random worker for longer than its lease", Least: 2 * time.Second, Most: 6 * time.Second,
		Strike: func(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
			w := s.Workers[r.IntN(len(s.Workers))]
			return pause(w.ID, w.Process)
		},
	})
}

func pause(id string, p *child.Process) (string, func(context.Context) (string, error), error) {
	began := time.Now()
	if err := p.Freeze(); err != nil {
		return "", nil, err
	}
	return id, func(context.Context) (string, error) {
		return fmt.Sprintf("process %d was frozen for %v", p.PID(), time.Since(began).Round(time.Millisecond)), p.Thaw()
	}, nil
}

func init() {
	register(Nemesis{
		Name: "suspend-leader",
		About: "suspend the leader's machine: its process and its monotonic clock stop, " +
			"and delayed messages arrive when it resumes",
		Least: 2 * time.Second, Most: 6 * time.Second, Inside: true,
		Strike: suspend,
	})
}

const (
	// holdReplies is how long replies to the leader are held back before it is suspended. It is
	// longer than the heartbeat interval and shorter than the leader lease.
	holdReplies = 120 * time.Millisecond
	// resendDelay is how long after the resume the held replies arrive. Those of the new leader
	// take twice as long. This imitates TCP retransmissions, which each peer times independently.
	resendDelay = 20 * time.Millisecond
)

func suspend(ctx context.Context, s *testcluster.Site, _ *rand.Rand) (string, func(context.Context) (string, error), error) {
	n, err := s.AwaitLeader(ctx)
	if err != nil {
		return "", nil, err
	}
	clock := fmt.Sprintf("%s-%d.slept", n.Data, n.Process.PID())
	slept := make([]byte, 8)
	if was, err := os.ReadFile(clock); err == nil && len(was) == len(slept) {
		slept = was
	} else if err := os.WriteFile(clock, slept, 0o600); err != nil {
		return "", nil, err
	}
	if _, err := give(ctx, n, faultclient.Order{SleptFile: clock}); err != nil {
		return "", nil, err
	}
	hold := func(f netem.Fault, but ...string) {
		for _, other := range s.Nodes {
			if other != n && !slices.Contains(but, other.ID) {
				s.Net.Set(other.ID, n.ID, f)
			}
		}
	}
	hold(netem.Fault{Cut: true})
	time.Sleep(holdReplies)
	if err := n.Process.Freeze(); err != nil {
		hold(netem.Fault{})
		return "", nil, err
	}
	time.Sleep(time.Millisecond) // let all its threads stop, or its clock could go back
	began := time.Now()
	return n.ID, func(ctx context.Context) (string, error) {
		defer hold(netem.Fault{})
		next := ""
		for _, other := range s.Nodes {
			if other == n {
				continue
			}
			if status, err := s.Status(ctx, other); err == nil && status.LeaderId != n.ID {
				next = status.LeaderId
			}
		}
		total := binary.NativeEndian.Uint64(slept) + uint64(time.Since(began))
		binary.NativeEndian.PutUint64(slept, total)
		err := overwrite(clock, slept)
		err = errors.Join(err, n.Process.Thaw())
		if err != nil {
			return "", err
		}
		time.Sleep(resendDelay)
		hold(netem.Fault{}, next)
		time.Sleep(resendDelay)
		return fmt.Sprintf("process %d and its clock were suspended for %v", n.Process.PID(), time.Since(began).Round(time.Millisecond)), nil
	}, nil
}

// overwrite changes a file in place, because the node has it memory-mapped.
func overwrite(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	return errors.Join(err, f.Close())
}
