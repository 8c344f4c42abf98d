package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/authprobe"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
)

// tokenNote records that the cluster has had tokens, and that no leader has said otherwise since.
//
// A state without tokens does not show that the cluster has none. The node may be new, have lost its
// disk, be cut off from the log, or be replaying a time between two tokens. So a node notes in
// node.json when it applies a token or hears of one, and while it has the note but no tokens, it
// rejects callers. A cluster that never had tokens never has the note, and keeps serving without a
// leader. A node with the cluster's secret needs no note, because it never serves without credentials.
type tokenNote struct {
	mu      sync.Mutex    // keeps set and node.json in the same order
	set     atomic.Bool   // every request reads it, so it must not wait for the disk
	overdue atomic.Bool   // the node has had the note but no tokens for two checks in a row
	recheck chan struct{} // capacity 1: the state may have lost its last token

	untilFirst context.Context // done once the note has been set; nil without Config.Reliable
	noteFirst  context.CancelFunc
}

func newTokenNote(cfg Config) *tokenNote {
	note := &tokenNote{recheck: make(chan struct{}, 1), noteFirst: func() {}}
	if cfg.Reliable != nil { // a test may sleep for years of virtual time
		note.untilFirst, note.noteFirst = context.WithCancel(context.Background())
	}
	return note
}

// tokenProbeInterval is how often a node without tokens asks for them while it may be behind.
const tokenProbeInterval = time.Second

// missedTokens reports whether the cluster has tokens that this node's state lacks.
func (n *Node) missedTokens() bool {
	return !n.cfg.hasSecret() && n.tokens.set.Load() && n.Machine().Tokens() == nil
}

// noteAppliedTokens is called after entries were applied.
func (n *Node) noteAppliedTokens() {
	if n.cfg.hasSecret() {
		return
	}
	has := n.Machine().Tokens() != nil
	switch noted := n.tokens.set.Load(); {
	case has && !noted:
		n.noteTokens(true)
	case !has && noted && !n.tokens.overdue.Load(): // a long replay must not ask after every batch
		select {
		case n.tokens.recheck <- struct{}{}:
		default:
		}
	}
}

// watchTokens keeps the note correct, until ctx is done.
func (n *Node) watchTokens(ctx context.Context) error {
	if n.cfg.hasSecret() {
		return nil
	}
	ticker := time.NewTicker(tokenProbeInterval)
	defer ticker.Stop()
	for missedBefore := false; ; {
		_, leads := n.Leading()
		if has := n.Machine().Tokens() != nil; has || leads {
			n.noteTokens(has)
		} else if n.mayHaveMissedTokens() {
			n.probeTokens(ctx)
		}
		missed := n.missedTokens()
		if overdue := missed && missedBefore; n.tokens.overdue.Swap(overdue) != overdue && overdue {
			n.logger.Info("the cluster has tokens that this node has not received yet; it rejects callers until it has")
		}
		missedBefore = missed
		select {
		case <-ctx.Done():
			return nil
		case <-n.tokens.recheck:
		case <-ticker.C:
			n.waitWhileReliableOr(ctx, n.tokens.recheck)
		}
	}
}

// mayHaveMissedTokens reports whether a follower has a reason to ask. It has none if it had applied
// everything when it last polled the leader.
func (n *Node) mayHaveMissedTokens() bool {
	i := n.instance.Load()
	if i == nil || n.tokens.set.Load() {
		return true
	}
	_, id := i.raft.LeaderWithID()
	leader, _ := n.peers.get(string(id))
	return time.Since(leader.at) >= 2*peerPollInterval || leader.lead > 0
}

// probeTokens asks the leader whether the cluster has tokens, and the other nodes if it does not
// answer. Only the leader can say that there are none.
func (n *Node) probeTokens(ctx context.Context) {
	if leader, known := n.LeaderAPI(); known {
		if answer := n.askForTokens(ctx, leader); answer == authprobe.Exist || answer == authprobe.Absent {
			n.noteTokens(answer == authprobe.Exist)
			return
		}
	}
	if n.tokens.set.Load() {
		return
	}
	addresses := n.seedAddresses()
	if i := n.instance.Load(); i != nil {
		addresses = n.knownAPIAddresses(i)
	}
	var calls sync.WaitGroup
	for _, address := range addresses {
		calls.Go(func() {
			if n.askForTokens(ctx, address) == authprobe.Exist {
				n.noteTokens(true)
			}
		})
	}
	calls.Wait()
}

func (n *Node) askForTokens(ctx context.Context, address string) authprobe.Answer {
	ctx, cancel := context.WithTimeout(ctx, quickStatusTimeout)
	defer cancel()
	return authprobe.Ask(ctx, n.forwarding, address, n.ClusterID())
}

// noteTokens sets or clears the note. It is not cleared while the state has tokens, because the
// leader's answer may be older than they are.
func (n *Node) noteTokens(exist bool) {
	n.tokens.mu.Lock()
	defer n.tokens.mu.Unlock()
	exist = exist || n.Machine().Tokens() != nil
	if exist {
		n.tokens.noteFirst()
	}
	if n.tokens.set.Swap(exist) && !exist {
		n.logger.Warn("AUTHENTICATION IS OFF: the last token was revoked, so every caller is an admin; " +
			"create a token with `fanfold token create NAME --role admin`")
	}
	// After a failure the note holds in memory, and the next check writes it again.
	if err := n.changeIdentity(func(id *datadir.Identity) { id.Tokens = exist }); err != nil {
		n.logger.Warn("cannot record whether the cluster has tokens", "error", err)
	}
}

// warnIfIgnoringTokens logs a warning if the node was started for a recovery.
func (n *Node) warnIfIgnoringTokens() {
	if n.cfg.IgnoreTokens {
		n.logger.Warn("TOKENS ARE IGNORED: anyone who can reach this node is an admin of the whole cluster; " +
			"restart it without --ignore-tokens as soon as you have created a token")
	}
}

// ownToken returns the token that this node presents in its own calls to other nodes: the cluster's
// node secret, or Config.Token until it has that. Calls that it forwards for others never carry
// Config.Token.
func (n *Node) ownToken() string {
	if set := n.Machine().Tokens(); set != nil {
		return set.NodeSecret()
	}
	return n.cfg.Token
}
