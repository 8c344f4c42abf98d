package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// peerPollInterval is how often a node polls the other members. A response is valid for
	// peerStatusTTL.
	peerPollInterval = time.Second
	peerStatusTTL    = 5 * time.Second
)

// peerStatus is what another member recently reported about itself.
type peerStatus struct {
	id         string
	applied    uint64
	lead       int64       // its applied index minus this node's
	diskLow    bool        // its disk has no room for new jobs
	disk       *diskSample // nil: unknown. logged is this node's count when it asked
	maxVersion uint32      // newest cluster version that its binary supports; 1 if it reports none
	// diverged says that its state differs from the majority's.
	diverged bool
	// ahead is how far its wall clock is ahead of this node's, with an error of up to half of
	// roundTrip.
	ahead, roundTrip time.Duration
	at               time.Time // when it responded; has a monotonic reading
	time             peerTime
}

// peerStatuses holds the latest status of each other member. Raft tells only the leader whether a
// follower responds, and tells no node about another's applied index, clock or version.
type peerStatuses struct {
	mu    sync.Mutex
	known map[string]peerStatus
}

// get returns a member's status, and whether it is recent.
func (n *peerStatuses) get(id string) (peerStatus, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	one, ok := n.known[id]
	return one, ok && time.Since(one.at) < peerStatusTTL
}

// all returns the recent statuses.
func (n *peerStatuses) all() (fresh []peerStatus) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, one := range n.known {
		if time.Since(one.at) < peerStatusTTL {
			fresh = append(fresh, one)
		}
	}
	return fresh
}

// maxLead returns how many entries the most advanced member was ahead of this node.
func (n *peerStatuses) maxLead() (entries int64) {
	for _, one := range n.all() {
		entries = max(entries, one.lead)
	}
	return entries
}

func (n *peerStatuses) put(one peerStatus) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known == nil {
		n.known = map[string]peerStatus{}
	}
	for id, old := range n.known { // members that are gone
		if time.Since(old.at) > time.Minute {
			delete(n.known, id)
		}
	}
	n.known[one.id] = one
}

// pollPeerStatuses polls the other members until ctx is done. Each tick also runs the checks that
// depend on their statuses.
func (n *Node) pollPeerStatuses(ctx context.Context) error {
	wrong := skewedClocks{}
	ticker := time.NewTicker(peerPollInterval)
	defer ticker.Stop()
	var asking sync.WaitGroup
	defer asking.Wait()
	busy := map[string]chan struct{}{} // by address; closed when the last call has ended
	for {
		for _, address := range n.otherMembers() {
			if over := busy[address]; over != nil {
				select {
				case <-over:
				default:
					continue // at most one call at a time
				}
			}
			over := make(chan struct{})
			busy[address] = over
			asking.Go(func() {
				defer close(over)
				if one, err := n.fetchPeerStatus(ctx, address); err == nil {
					n.recordPeer(one)
				}
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			n.checkApplyProgress()
			n.checkIntake()
			_, leads := n.Leading()
			wrong.logChanges(n.logger, n.cfg.NodeID, leads, n.clocksAhead())
		}
		n.waitWhileCalm(ctx)
	}
}

func (n *Node) otherMembers() (addresses []string) {
	i := n.instance.Load()
	if i == nil {
		return nil
	}
	for _, s := range i.raft.GetConfiguration().Configuration().Servers {
		if _, api := transport.SplitAddress(s.Address); string(s.ID) != n.cfg.NodeID {
			addresses = append(addresses, api)
		}
	}
	return addresses
}

// fetchPeerStatus asks the node at an address for its status. It fails if the wrong node responds.
func (n *Node) fetchPeerStatus(ctx context.Context, apiAddress string) (peerStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, peerStatusTTL)
	defer cancel()
	asked, wall, logged := time.Now(), n.cfg.Now(), n.logged()
	response, err := n.client(apiAddress).ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
	if connect.CodeOf(err) == connect.CodeUnauthenticated { // possibly a node of another cluster
		n.http.CloseIdleConnections()
	}
	if err != nil {
		return peerStatus{}, err
	}
	s := response.Msg
	id, ours, theirs := n.memberAtAPI(apiAddress), n.ClusterID(), s.GetClusterId()
	if id != "" && id != s.GetNodeId() || ours != "" && theirs != "" && ours != theirs {
		n.dialed.Disconnect(apiAddress) // forwarded calls use the same connection
		return peerStatus{}, fmt.Errorf("cluster: %s is node %s of cluster %s", apiAddress, s.GetNodeId(), theirs)
	}
	one := peerStatus{id: s.GetNodeId(), applied: s.GetAppliedIndex(), maxVersion: max(1, s.GetNewestVersion()), diskLow: s.GetDiskFull(), at: time.Now()}
	applied, _ := n.replica.Machine().Applied()
	one.lead = int64(one.applied) - int64(applied)
	if d := s.GetDisk(); d.GetReservedBytes() > 0 {
		one.disk = &diskSample{free: d.GetFreeBytes(), reserve: d.GetReservedBytes(), logged: logged}
	}
	one.diverged = s.GetDivergedIndex() != 0
	one.roundTrip = one.at.Sub(asked)
	one.time = peerTimeOf(s, one.roundTrip)
	if s.GetNowMs() != 0 {
		one.ahead = time.UnixMilli(s.GetNowMs()).Sub(wall.Round(0).Add(one.roundTrip / 2))
	}
	return one, nil
}
