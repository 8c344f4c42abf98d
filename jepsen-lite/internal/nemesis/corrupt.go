package nemesis

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func init() {
	register(Nemesis{
		Name:  "corrupt-file",
		About: "corrupt a node's log or state; it must recover or exit with code 75, and then rejoins with an empty disk",
		Least: 100 * time.Millisecond, Most: time.Second,
		Strike: corruptFile, Proves: damaged,
	})
	register(Nemesis{
		Name:  "wipe",
		About: "delete a node's data, or only its log, votes or state; it must recover, rejoin or exit with code 75",
		Least: 100 * time.Millisecond, Most: 2 * time.Second,
		Strike: wipe, Proves: damaged,
	})
}

// damageTimeout is how long a node may take to refuse to serve, catch up or rejoin.
const damageTimeout = 40 * time.Second

// damaged is the invariant that corrupt-file and wipe test.
var damaged = &Rule{"X5", "a node with corrupt or missing files recovers the right state or exits with code 75, and can rejoin with an empty disk"}

// victim kills a node once the cluster can afford to lose its disk: every node has caught up and
// knows the membership. The other two of three nodes are needed to readmit an empty one
// (docs/decisions/disk-loss.md).
func victim(ctx context.Context, s *testcluster.Site, r *rand.Rand) (*testcluster.Node, error) {
	n, err := leaderOrAny(ctx, s, r)
	if err != nil {
		return nil, err
	}
	for _, other := range s.Nodes {
		if err := awaitMember(ctx, s, other); err != nil {
			return nil, err
		}
	}
	n.Process.Kill()
	return n, nil
}

// awaitMember waits until a node has applied the leader's commit index from the time of the call,
// both see it as a voter, and the leader lists at least as many members as the site has nodes.
func awaitMember(ctx context.Context, s *testcluster.Site, n *testcluster.Node) error {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	var commit uint64
	for {
		if leader := leaderSoon(ctx, s); leader != nil {
			theirs, err := s.Status(ctx, leader)
			if err == nil && commit == 0 {
				commit = theirs.GetCommitIndex()
			}
			ours, oursErr := s.Status(ctx, n)
			if err == nil && oursErr == nil && commit > 0 && ours.GetAppliedIndex() >= commit && votes(theirs, n.ID) &&
				votes(ours, n.ID) && len(theirs.GetNodes()) >= len(s.Nodes) {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %s has not joined and caught up: %w", n.ID, ctx.Err())
		case <-n.Process.Done():
			return fmt.Errorf("node %s exited with code %d: see %s", n.ID, n.Process.ExitCode(), n.Log)
		case <-ticker.C:
		}
	}
}

// leaderSoon waits up to a second for one of the initial nodes to lead, and returns it or nil. A
// leader that a workload added is asked to transfer leadership.
func leaderSoon(ctx context.Context, s *testcluster.Site) *testcluster.Node {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	leader, err := s.AwaitLeader(ctx)
	if err != nil {
		return nil
	}
	return leader
}

func votes(st *apiv1.ClusterStatusResponse, id string) bool {
	return slices.ContainsFunc(st.GetNodes(), func(m *apiv1.Node) bool { return m.GetId() == id && m.GetVoter() })
}

// rejoin starts a stopped node with an empty disk, and waits until it is a voter again.
func rejoin(ctx context.Context, s *testcluster.Site, n *testcluster.Node) (took time.Duration, err error) {
	began := time.Now()
	if err := s.ReplaceDisk(n); err != nil {
		return 0, err
	}
	if err := s.StartNode(n); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, damageTimeout)
	defer cancel()
	if err := awaitMember(ctx, s, n); err != nil {
		return 0, &Broken{fmt.Sprintf("node %s did not rejoin with an empty disk within %v: %v", n.ID, damageTimeout, err)}
	}
	return time.Since(began).Round(time.Millisecond), nil
}

// corruptFile damages one file.
func corruptFile(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n, err := victim(ctx, s, r)
	if err != nil {
		return "", nil, err
	}
	name, err := chooseFile(n.Data, r)
	if err != nil {
		return "", nil, err
	}
	hit, err := damage(filepath.Join(n.Data, name), r)
	if err != nil {
		return "", nil, err
	}
	n.LostPart()
	if strings.HasPrefix(name, filepath.Join("raft", "log")) {
		if err := s.KeepLog(n); err != nil {
			return "", nil, err
		}
	}
	return fmt.Sprintf("%s %s: %s", n.ID, name, hit.what), func(ctx context.Context) (string, error) {
		how, err := serveOrRefuse(ctx, s, n)
		if err == nil && how == servedCorrectly && hit.acknowledged {
			err = &Broken{fmt.Sprintf("node %s is serving, although data that it had acknowledged is corrupt in %s: %s", n.ID, name, hit.what)}
		}
		took, joined := rejoin(ctx, s, n)
		return fmt.Sprintf("%s; it rejoined with an empty disk after %v", how, took), cmp.Or(joined, err)
	}, nil
}

// serveOrRefuse starts a damaged node, and waits until it either refuses to serve or has the
// leader's state hash. The node is stopped afterwards.
func serveOrRefuse(ctx context.Context, s *testcluster.Site, n *testcluster.Node) (string, error) {
	if err := s.StartNode(n); err != nil {
		return "", err
	}
	n.Process.Expect(true)
	ctx, cancel := context.WithTimeout(ctx, damageTimeout)
	defer cancel()
	same, err := sameState(ctx, s, n)
	if n.Process.Running() {
		n.Process.Kill()
		switch {
		case err != nil:
			return "", &Broken{fmt.Sprintf("corrupted node %s neither exits nor catches up: %v", n.ID, err)}
		case !same:
			return "", &Broken{fmt.Sprintf("corrupted node %s serves a state that differs from the leader's", n.ID)}
		}
		return servedCorrectly, nil
	}
	if code := n.Process.ExitCode(); code != cluster.ExitCorruption {
		return "", &Broken{fmt.Sprintf("corrupted node %s exited with code %d instead of %d: see %s", n.ID, code, cluster.ExitCorruption, n.Log)}
	}
	return fmt.Sprintf("it exited with code %d", cluster.ExitCorruption), nil
}

// servedCorrectly is the result of serveOrRefuse for a node that has the leader's state.
const servedCorrectly = "it recovered the right state"

// sameState compares the state hashes of n and the leader. Hashing reads the whole state.
func sameState(ctx context.Context, s *testcluster.Site, n *testcluster.Node) (bool, error) {
	if err := awaitMember(ctx, s, n); err != nil {
		return false, err
	}
	for {
		leader, err := s.AwaitLeader(ctx)
		if err != nil {
			return false, err
		}
		var hashes []string
		index := uint64(0)
		for _, of := range []*testcluster.Node{leader, n} {
			api, err := s.API(of)
			if err != nil {
				return false, err
			}
			if index == 0 {
				answer, err := api.HashState(ctx, &apiv1.HashStateRequest{})
				if err != nil {
					break // it lost leadership
				}
				index = answer.GetIndex()
			}
			answer, err := api.NodeHash(ctx, &apiv1.NodeHashRequest{Index: index, WaitMs: 10_000})
			if err == nil && answer.GetHash() != "" {
				hashes = append(hashes, answer.GetHash())
			}
		}
		switch {
		case len(hashes) == 2:
			return hashes[0] == hashes[1], nil
		case ctx.Err() != nil || !n.Process.Running():
			return false, fmt.Errorf("node %s reported no state hash", n.ID)
		}
	}
}

// chooseFile picks the file to damage: a log file half of the time, otherwise any nonempty file.
func chooseFile(data string, r *rand.Rand) (string, error) {
	if r.IntN(2) == 0 {
		return chooseLogFile(data, r)
	}
	var all []string
	err := filepath.WalkDir(data, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "LOCK" {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Size() > 0 {
			name, _ := filepath.Rel(data, path)
			all = append(all, name)
		}
		return err
	})
	if err != nil || len(all) == 0 {
		return "", fmt.Errorf("no file to corrupt in %s: %v", data, err)
	}
	return all[r.IntN(len(all))], nil
}

// hit describes the damage to a file. acknowledged is set if it destroyed acknowledged data in a
// format whose checks must detect that.
type hit struct {
	what         string
	acknowledged bool
}

// damage flips bits in a file, overwrites a part of it, or cuts its end off.
func damage(path string, r *rand.Rand) (hit, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return hit{}, err
	}
	if len(content) == 0 { // the node was killed right after it created the file
		content = make([]byte, 512)
		randomize(content, r)
		return hit{what: "512 random bytes in an empty file"}, os.WriteFile(path, content, 0o600)
	}
	if strings.HasSuffix(path, segmentSuffix) {
		return damageSegment(path, content, r)
	}
	var what string
	used := usedLength(content)
	switch r.IntN(4) {
	case 0:
		keep := r.IntN(used)
		content, what = content[:keep], fmt.Sprintf("truncated to %d of %d bytes", keep, len(content))
	case 1:
		at := r.IntN(used)
		size := min(512, len(content)-at)
		randomize(content[at:at+size], r)
		what = fmt.Sprintf("%d random bytes at offset %d", size, at)
	default:
		flips := 1 + r.IntN(8)
		var at []int
		for range flips {
			i := r.IntN(used)
			content[i] ^= 1 << r.IntN(8)
			at = append(at, i)
		}
		what = fmt.Sprintf("bits flipped at offsets %v", at)
	}
	return hit{what: what}, os.WriteFile(path, content, 0o600)
}

func randomize(content []byte, r *rand.Rand) {
	for i := range content {
		content[i] = byte(r.Uint32())
	}
}

// usedLength returns the length of content without trailing zeros, because files are preallocated.
func usedLength(content []byte) int {
	n := len(content)
	for n > 1 && content[n-1] == 0 {
		n--
	}
	return n
}

// wipe deletes a node's whole data directory, or its state, log or stable store.
func wipe(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, func(context.Context) (string, error), error) {
	n, err := victim(ctx, s, r)
	if err != nil {
		return "", nil, err
	}
	part := []string{"", "", "state", "state", "log", filepath.Join("raft", "stable.db")}[r.IntN(6)]
	if part == "log" {
		if part, err = chooseLogPart(n.Data, r); err != nil {
			return "", nil, err
		}
	}
	if part == "" {
		return n.ID + " everything", func(ctx context.Context) (string, error) {
			took, err := rejoin(ctx, s, n)
			return fmt.Sprintf("it rejoined with an empty disk after %v", took), err
		}, nil
	}
	if err := os.RemoveAll(filepath.Join(n.Data, part)); err != nil {
		return "", nil, err
	}
	n.LostPart()
	return n.ID + " " + part, func(ctx context.Context) (string, error) {
		how, err := serveOrRefuse(ctx, s, n)
		if err == nil && how == servedCorrectly {
			return how + " from its log", s.StartNode(n)
		}
		took, joined := rejoin(ctx, s, n)
		return fmt.Sprintf("%s; it rejoined with an empty disk after %v", how, took), cmp.Or(joined, err)
	}, nil
}
