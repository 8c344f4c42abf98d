package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/tokenprobe"
)

// tokenNews is what a node whose state has no tokens has learned about them from the others.
//
// Such a state does not show that the cluster has none: the node may be new, have lost its disk, or
// be cut off from the log. So it asks whenever it may be behind. If the others have tokens, it notes
// that in node.json, and rejects callers until it has them too. A cluster without tokens never has
// the note, so it keeps serving without a leader.
type tokenNews struct {
	mu              sync.Mutex  // keeps missed and node.json in the same order
	missed          atomic.Bool // the note; every request reads it, so it must not wait for the disk
	confirmedAbsent atomic.Bool // since this node started, a leader has said that there are none
}

// tokenProbeInterval is how often a node without tokens asks for them while it may be behind.
const tokenProbeInterval = time.Second

// watchTokens keeps the note of missed tokens correct, until ctx is done.
func (n *Node) watchTokens(ctx context.Context) error {
	ticker := time.NewTicker(tokenProbeInterval)
	defer ticker.Stop()
	for {
		if _, leads := n.Leading(); leads || n.Machine().Tokens() != nil {
			n.setMissedTokens(false)
		} else if n.mayHaveMissedTokens() {
			n.probeTokens(ctx)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		n.waitWhileCalm(ctx)
	}
}

// mayHaveMissedTokens reports whether a follower has a reason to ask. It has none if it had applied
// everything when it last polled the leader.
func (n *Node) mayHaveMissedTokens() bool {
	i := n.instance.Load()
	if i == nil {
		return true
	}
	_, id := i.raft.LeaderWithID()
	leader, _ := n.peers.get(string(id))
	current := time.Since(leader.at) < 2*peerPollInterval && leader.lead <= 0
	return !current || n.tokens.missed.Load()
}

// probeTokens asks the leader whether the cluster has tokens, and the other nodes if it does not
// answer. Only the leader can say that there are none.
func (n *Node) probeTokens(ctx context.Context) {
	if n.askLeaderForTokens(ctx) != tokenprobe.Unknown || n.tokens.missed.Load() {
		return
	}
	addresses := n.seedAddresses()
	if i := n.instance.Load(); i != nil {
		addresses = n.knownAPIAddresses(i)
	}
	answers := make(chan tokenprobe.Answer, len(addresses))
	for _, address := range addresses {
		go func() { answers <- n.askForTokens(ctx, address) }()
	}
	for range addresses {
		if <-answers == tokenprobe.Exist {
			n.setMissedTokens(true)
		}
	}
}

// askLeaderForTokens asks the leader, if one is known, and records its answer.
func (n *Node) askLeaderForTokens(ctx context.Context) tokenprobe.Answer {
	leader, known := n.LeaderAPI()
	if !known {
		return tokenprobe.Unknown
	}
	answer := n.askForTokens(ctx, leader)
	if answer != tokenprobe.Unknown {
		n.setMissedTokens(answer == tokenprobe.Exist)
	}
	if answer == tokenprobe.Absent {
		n.tokens.confirmedAbsent.Store(true)
	}
	return answer
}

func (n *Node) askForTokens(ctx context.Context, address string) tokenprobe.Answer {
	ctx, cancel := context.WithTimeout(ctx, quickStatusTimeout)
	defer cancel()
	return tokenprobe.Ask(ctx, n.forwarding, address, n.ClusterID())
}

// confirmNoTokens implements api.Config.ConfirmNoTokens.
func (n *Node) confirmNoTokens(ctx context.Context) bool {
	if n.tokens.missed.Load() {
		return false
	}
	return n.caughtUp.Load() || n.tokens.confirmedAbsent.Load() || n.askLeaderForTokens(ctx) == tokenprobe.Absent
}

// setMissedTokens sets or clears the note that the cluster has tokens which this node lacks.
func (n *Node) setMissedTokens(missed bool) {
	n.tokens.mu.Lock()
	defer n.tokens.mu.Unlock()
	missed = missed && n.Machine().Tokens() == nil
	if n.tokens.missed.Swap(missed) != missed && missed {
		n.logger.Info("the cluster has tokens that this node has not received yet; it rejects callers until it has")
	}
	// After a failure the note holds in memory, and the next probe writes it again.
	if err := n.changeIdentity(func(id *datadir.Identity) { id.MissedTokens = missed }); err != nil {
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
