package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

func init() {
	register(Nemesis{
		Name: "fsync-fails",
		About: "fail an fsync of a node's log and drop the dirty pages, usually on the leader; " +
			"the node exits, is restarted, and then loses power",
		Least: 500 * time.Millisecond, Most: 2 * time.Second, Inside: true,
		Strike: failSync,
		Proves: &Rule{"X7", "log entries that a node acknowledges after a failed fsync survive a power failure"},
	})
}

// failSync makes an fsync of a node's log fail. It restarts the node, which then reads data from
// the page cache that never reached the disk, and finally simulates a power failure.
func failSync(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n, err := leaderOrAny(ctx, s, r)
	if err != nil {
		return "", nil, err
	}
	told := fmt.Sprintf("%s-%d.forgotten", n.Data, n.Process.PID())
	o := faultclient.Order{Disk: faultclient.Disk{Does: faultclient.Forget, Log: true, Forgotten: told}}
	n.Process.Expect(true)
	if err := giveFatal(ctx, n, o); err != nil {
		return "", nil, err
	}
	return n.ID + " " + o.String(), func(ctx context.Context) (string, error) {
		deadline, cancel := context.WithTimeout(ctx, exitTimeout)
		defer cancel()
		switch code := awaitExit(deadline, n); {
		case code < 0: // nothing was written
			return "", healSurvivor(ctx, n)
		case code != cluster.ExitLogStore:
			return "", fmt.Errorf("node %s exited with code %d after a failed fsync, instead of %d: see %s", n.ID, code, cluster.ExitLogStore, n.Log)
		}
		again, err := json.Marshal(o)
		if err != nil {
			return "", err
		}
		if err := s.StartNode(n, "--"+faultclient.FirstFlag, string(again)); err != nil {
			return "", err
		}
		if err := awaitContact(ctx, s, n); err != nil {
			return "", err
		}
		n.Process.Kill()
		lost, err := faultclient.LosePower(told)
		if err != nil {
			return "", err
		}
		if err := s.StartNode(n); err != nil {
			return "", err
		}
		n.Process.Expect(true)
		if err := awaitContact(ctx, s, n); err != nil {
			return "", err
		}
		if n.Process.ExitCode() == cluster.ExitCorruption {
			err := &Broken{fmt.Sprintf("node %s lost %d log pages that it had read after a failed fsync, and does not start: see %s",
				n.ID, lost, n.Log)}
			_, lost := rejoin(ctx, s, n) // the next strike may hit another node
			return "", errors.Join(err, lost)
		}
		n.Process.Expect(false)
		return fmt.Sprintf("%s exited with code %d, was restarted, and lost power; %d pages that it had read were not on disk",
			n.ID, cluster.ExitLogStore, lost), nil
	}, nil
}

// awaitContact waits until a restarted node knows a leader. By then it has told its peers how much
// of the log it has.
func awaitContact(ctx context.Context, s *testcluster.Site, n *testcluster.Node) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for n.Process.Running() {
		if status, err := s.Status(ctx, n); err == nil && status.LeaderId != "" {
			return nil
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) {
			return nil // there may be no leader; cut the power anyway
		}
	}
	return nil
}
