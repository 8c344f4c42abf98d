package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// peerReport is the status of the node that responded at an API address.
type peerReport struct {
	*apiv1.ClusterStatusResponse
	address string
	err     error // why there is no status
}

// entryOf returns a node's entry in the reporting node's list of members, or nil.
func (r peerReport) entryOf(id string) *apiv1.Node {
	at := slices.IndexFunc(r.GetNodes(), func(m *apiv1.Node) bool { return m.GetId() == id })
	if at < 0 {
		return nil
	}
	return r.Nodes[at]
}

// survey is what the other nodes say about the cluster.
type survey struct {
	ours    []peerReport // from nodes of this node's cluster, the leader included
	foreign []peerReport // from nodes of other clusters
	leader  *peerReport  // nil if no current leader has responded
	err     error        // why some nodes did not respond
}

// pathToLeader returns the report of the leader, or else of a node that can forward a call to it.
func (s survey) pathToLeader() (through peerReport, ok bool) {
	if s.leader != nil {
		return *s.leader, true
	}
	for _, r := range s.ours {
		if r.LeaderId != "" {
			return r, true
		}
	}
	return peerReport{}, false
}

// maxSurveyed limits the leaders that one survey is referred to.
const maxSurveyed = 64

// surveyPeers asks all nodes that this one knows of, and the leaders that they name, which a node that
// was down for long may not know. It returns as soon as a current leader has responded.
func (n *Node) surveyPeers(ctx context.Context, i *instance) (found survey) {
	ctx, cancel := context.WithTimeout(ctx, quickStatusTimeout)
	defer cancel()
	asked := n.knownAPIAddresses(i)
	if leader, known := n.LeaderAPI(); known && !i.leads() && !slices.Contains(asked, leader) {
		asked = append(asked, leader)
	}
	reports := make(chan peerReport, max(len(asked), maxSurveyed))
	ask := func(address string) {
		status, err := n.statusOf(ctx, address)
		reports <- peerReport{status, address, err}
	}
	for _, address := range asked {
		go ask(address)
	}
	for answered := 0; answered < len(asked) && found.leader == nil; answered++ {
		r := <-reports
		if r.err != nil {
			found.err = errors.Join(found.err, fmt.Errorf("%s: %w", r.address, r.err))
			continue
		}
		if r.ClusterId != n.ClusterID() {
			if r.ClusterId != "" {
				found.foreign = append(found.foreign, r)
			}
			continue
		}
		found.ours = append(found.ours, r)
		if i.isCurrentLeader(r) {
			found.leader = &r
		} else if next := r.LeaderAddress; next != "" && !slices.Contains(asked, next) && len(asked) < maxSurveyed {
			asked = append(asked, next)
			go ask(next)
		}
	}
	return found
}

// isCurrentLeader reports whether a report comes from a leader that knows everything that was committed
// in this node's log, and so also the entry that added this node.
//
// It compares with the term of the log, not with Raft's current term: a removed node can raise that
// in an election which the others ignore, and would then never believe them.
func (i *instance) isCurrentLeader(r peerReport) bool {
	return r.LeaderId == r.NodeId && r.Term >= i.lastEntryTerm()
}

// lastEntryTerm returns the term of the last entry that this node has, in its log or its state. It
// does not wait for the disk.
func (i *instance) lastEntryTerm() (term uint64) {
	stats := i.raft.Stats() // Raft has no other access to these
	for _, name := range []string{"last_log_term", "last_snapshot_term"} {
		value, _ := strconv.ParseUint(stats[name], 10, 64)
		term = max(term, value)
	}
	return term
}
