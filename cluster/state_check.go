package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/statecheckrange"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Raft keeps the logs of the replicas identical, but not their states: a bug in Apply or faulty
// memory can make them diverge silently. Nodes therefore compare state hashes.
//
// Hashing a whole state of many gigabytes takes minutes, so the leader asks for one key range at a
// time, through the log, and moves on to another range after each check. Every replica hashes the
// range in the background, from a snapshot at that log index, and asks the voters for their hashes.
// Each node judges only itself, so a leader that has diverged cannot condemn a healthy follower.
// The price is detection time: a difference in a single key shows within one pass over the state.
//
// The hashes of the whole state that `fanfold cluster hash` requests are compared in the same way.

// DefaultStateCheckInterval is the default of Config.StateCheckInterval.
const DefaultStateCheckInterval = time.Minute

const (
	// stateCheckBytes is the size of one key range.
	stateCheckBytes = 32 << 20
	// peerHashWait is how long a voter may take to reach the index and finish its hash.
	peerHashWait = 30 * time.Second
	// restartCheckWait limits the check that delays a restarted node's readiness.
	restartCheckWait = 10 * time.Second
	// maxPendingHashes limits the hashes that wait to be compared. Further ones are dropped: a
	// node that replays its log computes many that its peers have long forgotten.
	maxPendingHashes = 4
)

// ownHash is a hash of this node's state that has yet to be compared.
type ownHash struct {
	fsm.HashResult
	whole bool   // of the whole state, not of a range
	next  []byte // where the following range starts
}

// stateChecks is what this node's comparisons have found. The index at which the node diverged is
// in datadir.Identity instead, because it must survive a restart.
type stateChecks struct {
	pending  chan ownHash
	diverged chan struct{} // capacity 1: this node was just found to have diverged

	mu       sync.Mutex
	cursors  statecheckrange.Cursors // every node tracks them, so a new leader continues the pass
	verified uint64                  // latest index at which this node agreed with a majority
	disputed uint64                  // index of a mismatch that no majority has decided yet; 0 = none
}

func newStateChecks() *stateChecks {
	return &stateChecks{pending: make(chan ownHash, maxPendingHashes), diverged: make(chan struct{}, 1)}
}

func (c *stateChecks) results() (verified, disputed uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.verified, c.disputed
}

func (c *stateChecks) nextRange() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cursors.From()
}

func (n *Node) onHash(r fsm.HashResult) { n.queueHash(ownHash{HashResult: r, whole: true}) }

func (n *Node) onRangeHash(r fsm.HashResult, next []byte) {
	n.queueHash(ownHash{HashResult: r, next: next})
}

// queueHash makes a hash available to the other nodes and queues its comparison. It never blocks.
func (n *Node) queueHash(h ownHash) {
	n.hashes.add(h.HashResult)
	select {
	case n.checks.pending <- h:
	default:
	}
}

// checksState reports whether state checks are enabled, and there is a node to compare with.
func (n *Node) checksState() bool { return n.cfg.StateCheckInterval > 0 && len(n.otherMembers()) > 0 }

// requestStateChecks proposes a check after each interval while this node leads, until ctx is done.
func (n *Node) requestStateChecks(ctx context.Context) error {
	for n.cfg.StateCheckInterval > 0 && sleep(ctx.Done(), n.cfg.StateCheckInterval) {
		e, leads := n.Leading()
		if !leads || !n.checksState() || e.CheckUpgraded() != nil {
			continue
		}
		wait, cancel := context.WithTimeout(ctx, peerHashWait)
		if index, err := n.HashNextRange(wait, e); err == nil {
			n.NodeHash(wait, index) // the interval is a pause between checks, however slow the disk is
		}
		cancel()
	}
	return nil
}

// compareHashes compares each of this node's hashes with those of the voters, until ctx is done.
func (n *Node) compareHashes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case own := <-n.checks.pending:
			n.judgeHash(own, n.pollVoters(ctx, own.HashResult))
		}
	}
}

// HashNextRange makes all replicas hash the next range, and returns the index at which they do.
func (n *Node) HashNextRange(ctx context.Context, e *engine.Engine) (index uint64, err error) {
	return e.HashRange(ctx, n.checks.nextRange(), n.cfg.stateCheckBytes)
}

// checkAfterRestart compares one range, and with it the counters, with the majority's. Otherwise a
// node that has diverged would pass for ready until the next periodic check, and a rolling restart
// would go on to stop a healthy one. It returns when there is a verdict, or none is possible.
func (n *Node) checkAfterRestart(ctx context.Context) {
	// An older leader would hash the whole state.
	if !n.checksState() || n.Machine().Version() < fsm.VersionRestartCheck {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, restartCheckWait)
	defer cancel()
	index, err := n.requestCheck(ctx)
	if err != nil {
		n.logger.Debug("no state check after the restart", "error", err)
		return
	}
	hash, known := n.NodeHash(ctx, index)
	if !known {
		return
	}
	poll := n.pollVoters(ctx, fsm.HashResult{Index: index, Hash: hash})
	if poll.majority != "" && poll.majority != hash {
		n.markDiverged(index, poll.different)
	}
}

func (n *Node) requestCheck(ctx context.Context) (index uint64, err error) {
	if e, leads := n.Leading(); leads {
		return n.HashNextRange(ctx, e)
	}
	leader, known := n.LeaderAPI()
	if !known {
		return 0, engine.ErrNotLeader
	}
	res, err := n.client(leader).HashState(ctx, &apiv1.HashStateRequest{OneRange: true})
	return res.GetIndex(), err
}

func (n *Node) voters() []raft.Server {
	i := n.instance.Load()
	if i == nil {
		return nil
	}
	servers := slices.Clone(i.raft.GetConfiguration().Configuration().Servers)
	return slices.DeleteFunc(servers, func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// hashPoll is what the voters said of one index.
type hashPoll struct {
	majority  string   // the hash that more than half of all voters have; "" = none
	different []string // voters whose hash is known to differ from this node's
}

// pollVoters collects hashes until a majority agrees, or every voter has answered or timed out.
func (n *Node) pollVoters(ctx context.Context, own fsm.HashResult) (poll hashPoll) {
	voters := n.voters()
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, peerHashWait)
	defer cancel()
	type answer struct{ id, hash string }
	answers := make(chan answer, len(voters))
	for _, s := range voters {
		if id := string(s.ID); id == n.cfg.NodeID {
			answers <- answer{id, own.Hash}
		} else {
			asking.Go(func() { answers <- answer{id, n.peerHash(ctx, s, own.Index)} })
		}
	}
	votes := make(map[string]int)
	for range voters {
		a := <-answers
		if a.hash == "" {
			continue
		}
		if a.hash != own.Hash {
			poll.different = append(poll.different, a.id)
		}
		votes[a.hash]++
		if 2*votes[a.hash] > len(voters) {
			poll.majority = a.hash
			break
		}
	}
	slices.Sort(poll.different)
	return poll
}

// peerHash returns a member's hash at index, or "" if the member does not provide it.
func (n *Node) peerHash(ctx context.Context, s raft.Server, index uint64) string {
	_, address := transport.SplitAddress(s.Address)
	answer, err := n.client(address).NodeHash(ctx, &apiv1.NodeHashRequest{Index: index, WaitMs: peerHashWait.Milliseconds()})
	if err != nil || answer.GetNodeId() != string(s.ID) {
		return ""
	}
	return answer.GetHash()
}

// judgeHash records the outcome of one comparison.
func (n *Node) judgeHash(own ownHash, poll hashPoll) {
	n.checks.record(own, poll)
	switch {
	case poll.majority == own.Hash && own.whole:
		n.clearDivergence(own.Index)
	case poll.majority != "" && poll.majority != own.Hash:
		n.markDiverged(own.Index, poll.different)
	case poll.majority == "" && len(poll.different) > 0:
		n.logger.Error("state hash mismatch: no majority of the voters agrees, so it is unknown which node is wrong; "+
			"start any voter that is down, and see docs/alerts.md#fanfoldstatemismatch", "index", own.Index, "differs_from", poll.different)
	}
}

func (c *stateChecks) record(own ownHash, poll hashPoll) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case poll.majority == own.Hash:
		c.verified, c.disputed = own.Index, 0
	case poll.majority != "":
		c.disputed = 0
	case len(poll.different) > 0:
		c.disputed = own.Index
	}
	if !own.whole && c.disputed == 0 { // a disputed range is checked again until a majority decides
		c.cursors.Advance(own.next)
	}
}

// keptHashes is how many state hashes a node remembers.
const keptHashes = 64

// recentHashes holds this replica's newest state hashes, by log index.
type recentHashes struct {
	mu      sync.Mutex
	known   map[uint64]string
	order   []uint64
	changed chan struct{} // closed when the next hash is added
}

func (h *recentHashes) add(r fsm.HashResult) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.known == nil {
		h.known = map[uint64]string{}
	}
	if _, again := h.known[r.Index]; !again {
		h.order = append(h.order, r.Index)
	}
	h.known[r.Index] = r.Hash
	if len(h.order) > keptHashes {
		delete(h.known, h.order[0])
		h.order = h.order[1:]
	}
	if h.changed != nil {
		close(h.changed)
		h.changed = nil
	}
}

// get returns the hash at index, or a channel that is closed when there is a new one.
func (h *recentHashes) get(index uint64) (hash string, known bool, changed <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.changed == nil {
		h.changed = make(chan struct{})
	}
	hash, known = h.known[index]
	return hash, known, h.changed
}

// NodeHash returns the hash of this node's state that a HashState command requested at index. It
// waits until the hash is computed or ctx is done. The last 64 hashes are kept.
func (n *Node) NodeHash(ctx context.Context, index uint64) (hash string, known bool) {
	for {
		hash, known, changed := n.hashes.get(index)
		if known {
			return hash, true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", false
		}
	}
}
