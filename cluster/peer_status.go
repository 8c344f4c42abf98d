package cluster

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/diskpressure"
	"github.com/fanfold/fanfold/cluster/internal/restorewindow"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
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
	lead       int64         // its applied index minus this node's
	lag        time.Duration // when it was asked; see lag.go
	leader     string        // the ID of the leader that it knows, or ""
	hearsUs    bool          // it has a recent status of this node
	disk       diskpressure.Report
	maxVersion uint32 // newest cluster version that its binary supports; 1 if it reports none
	// leaderless counts its consecutive statuses without a leader in term.
	leaderless int
	term       uint64
	// diverged says that its state differs from the majority's.
	diverged bool
	slowDisk bool // its appends to the log take too long
	// ahead is how far its wall clock is ahead of this node's, with an error of up to half of
	// roundTrip.
	ahead, roundTrip time.Duration
	at               time.Time // when it responded; has a monotonic reading
	time             peerTime
}

// cutOffIn reports whether the member keeps saying that it does not hear the leader of a term. Raft
// tells that leader only after its calls have timed out. A single such status proves nothing,
// because a node that has just started has one too.
func (p peerStatus) cutOffIn(term uint64) bool { return p.term == term && p.leaderless >= 3 }

// peerStatuses holds the latest status of each other member. Raft tells only the leader whether a
// follower responds, and tells no node about another's applied index, clock or version.
type peerStatuses struct {
	mu    sync.Mutex
	known map[string]peerStatus
	// failing has the members whose latest poll has failed.
	failing map[string]failedPolls
}

// failedPolls is when the first of a member's consecutive failed polls began, and the last ended.
type failedPolls struct{ first, last time.Time }

// noteFailure records a failed poll that began at asked, so that a single timeout makes a member
// silent. With restart, the time until now does not count.
func (n *peerStatuses) noteFailure(id string, asked time.Time, restart bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failing == nil {
		n.failing = map[string]failedPolls{}
	}
	now := time.Now()
	// Members that are gone are no longer polled.
	maps.DeleteFunc(n.failing, func(_ string, f failedPolls) bool { return now.Sub(f.last) > time.Minute })
	failed, known := n.failing[id]
	switch {
	case restart:
		failed.first = now
	case !known:
		failed.first = asked
	}
	failed.last = now
	n.failing[id] = failed
}

// silent reports whether a member's API has failed every poll for peerStatusTTL. Unlike the lack of
// a recent status, that is never true of a member that has not been asked yet.
func (n *peerStatuses) silent(id string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	failed := n.failing[id]
	return failed.last.Sub(failed.first) >= peerStatusTTL
}

// get returns a member's status, and whether it is recent.
func (n *peerStatuses) get(id string) (peerStatus, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	peer, ok := n.known[id]
	return peer, ok && time.Since(peer.at) < peerStatusTTL
}

// all returns the recent statuses.
func (n *peerStatuses) all() (fresh []peerStatus) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, peer := range n.known {
		if time.Since(peer.at) < peerStatusTTL {
			fresh = append(fresh, peer)
		}
	}
	return fresh
}

// maxLead returns how many entries the most advanced member was ahead of this node.
func (n *peerStatuses) maxLead() (entries int64) {
	for _, peer := range n.all() {
		entries = max(entries, peer.lead)
	}
	return entries
}

func (n *peerStatuses) put(peer peerStatus) {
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
	delete(n.failing, peer.id)
	if peer.leader == "" {
		peer.leaderless = 1
		if old := n.known[peer.id]; old.term == peer.term {
			peer.leaderless += old.leaderless
		}
	}
	n.known[peer.id] = peer
}

// pollPeerStatuses polls the other members until ctx is done. Each tick also runs the checks that
// depend on their statuses.
func (n *Node) pollPeerStatuses(ctx context.Context) error {
	skewed := skewedClocks{}
	ticker := time.NewTicker(peerPollInterval)
	defer ticker.Stop()
	var calls sync.WaitGroup
	defer calls.Wait()
	busy := map[string]chan struct{}{} // by address; closed when the last call has ended
	for {
		for _, address := range n.otherMembers() {
			if done := busy[address]; done != nil {
				select {
				case <-done:
				default:
					continue // at most one call at a time
				}
			}
			done := make(chan struct{})
			busy[address] = done
			calls.Go(func() {
				defer close(done)
				n.pollPeer(ctx, address)
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			n.markProgress()
			n.checkApplyProgress()
			n.disk.Check()
			_, leads := n.Leading()
			skewed.logChanges(n.logger, n.cfg.NodeID, leads, n.clocksAhead())
		}
		n.waitWhileReliable(ctx)
	}
}

// pollPeer asks the member at an address for its status, and records the outcome.
func (n *Node) pollPeer(ctx context.Context, apiAddress string) {
	asked := time.Now()
	peer, err := n.fetchPeerStatus(ctx, apiAddress)
	if err == nil {
		n.recordPeer(peer)
		return
	}
	// While a follower is down, the leader knows that from Raft. Failures of that time must not
	// count against it when it is back.
	id := n.memberAtAPI(apiAddress)
	i, err := n.leader()
	down := err == nil && !i.followers.Reachable(raft.ServerID(id))
	n.peers.noteFailure(id, asked, down)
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
	asked, wall := time.Now(), n.cfg.Now()
	written := n.written()
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(pollHeader, "1")
	s, err := n.client(apiAddress).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	if connect.CodeOf(err) == connect.CodeUnauthenticated { // possibly a node of another cluster
		n.http.CloseIdleConnections()
	}
	if err != nil {
		return peerStatus{}, err
	}
	id := n.memberAtAPI(apiAddress)
	ours, theirs := n.ClusterID(), s.GetClusterId()
	foreign := ours != "" && theirs != "" && ours != theirs
	if foreign {
		n.warnOfStranger(peerReport{ClusterStatusResponse: s, address: apiAddress})
	}
	if foreign || (id != "" && id != s.GetNodeId()) {
		n.dialed.Disconnect(apiAddress) // forwarded calls use the same connection
		return peerStatus{}, fmt.Errorf("cluster: %s is node %s of cluster %s", apiAddress, s.GetNodeId(), theirs)
	}
	n.exitBesideOldPeer(ctx, peerReport{ClusterStatusResponse: s, address: apiAddress}, call.ResponseHeader())
	if err := n.failure(); err != nil {
		return peerStatus{}, err
	}
	p := s.GetProtection()
	n.restorable.Add(restorewindow.Report{UntilMS: p.GetRestorableUntilMs(), BrokenMS: p.GetBackupBrokenMs()}, n.now())
	peer := peerStatus{
		id: s.GetNodeId(), applied: s.GetAppliedIndex(), maxVersion: max(1, s.GetNewestVersion()),
		disk: diskpressure.Report{Low: s.GetDiskFull()}, at: time.Now(),
	}
	applied, _ := n.replica.Machine().Applied()
	peer.lead = int64(peer.applied) - int64(applied)
	peer.lag = n.timeline.lag(peer.applied, asked) // so that a slow response is not taken for lag
	peer.leader = s.GetLeaderId()
	peer.term = s.GetTerm()
	peer.hearsUs = peerReport{ClusterStatusResponse: s}.entryOf(n.cfg.NodeID).GetAppliedIndex() != 0
	if d := s.GetDisk(); d.GetReservedBytes() > 0 {
		peer.disk.Sample = &diskpressure.Sample{Free: d.GetFreeBytes(), Reserve: d.GetReservedBytes(), Written: written}
	}
	peer.diverged, peer.slowDisk = s.GetDivergedIndex() != 0, s.GetDisk().GetSlow()
	peer.roundTrip = peer.at.Sub(asked)
	peer.time = peerTimeOf(s, peer.roundTrip)
	if s.GetNowMs() != 0 {
		peer.ahead = time.UnixMilli(s.GetNowMs()).Sub(wall.Round(0).Add(peer.roundTrip / 2))
	}
	return peer, nil
}

// fetchMemberStatus fetches the status of a member, and checks that the right node responded.
func (n *Node) fetchMemberStatus(ctx context.Context, s raft.Server) (peerStatus, error) {
	_, api := transport.SplitAddress(s.Address)
	peer, err := n.fetchPeerStatus(ctx, api)
	if err == nil && peer.id != string(s.ID) {
		err = refusal(fsm.CodeConflict, "the node at %s is %s, not %s", api, peer.id, s.ID)
	}
	return peer, err
}

// statusOf fetches another node's brief status.
func (n *Node) statusOf(ctx context.Context, apiAddress string) (*apiv1.ClusterStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return n.client(apiAddress).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
}

// quickStatusTimeout limits a status call that a request is waiting for.
const quickStatusTimeout = 2 * time.Second

func (n *Node) quickStatusOf(ctx context.Context, apiAddress string) (*apiv1.ClusterStatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, quickStatusTimeout)
	defer cancel()
	return n.statusOf(ctx, apiAddress)
}

// maxAPIClients limits the cache of API clients, because requests to add a node can name any
// address.
const maxAPIClients = 64

// client returns the API client for an address. Clients are cached, because creating one sets up
// every method of the API and costs more than a status call.
func (n *Node) client(apiAddress string) apiv1connect.FanfoldClient {
	n.clientsMu.Lock()
	defer n.clientsMu.Unlock()
	c := n.clients[apiAddress]
	if c == nil {
		if n.clients == nil || len(n.clients) == maxAPIClients {
			n.clients = map[string]apiv1connect.FanfoldClient{}
		}
		c = apiv1connect.NewFanfoldClient(n.http, "http://"+apiAddress)
		n.clients[apiAddress] = c
	}
	return c
}
