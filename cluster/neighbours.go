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
	// neighboursEvery is how often a node asks the others; an answer counts for neighboursFor.
	neighboursEvery = time.Second
	neighboursFor   = 5 * time.Second
)

// neighbour is what another member said of itself a moment ago.
type neighbour struct {
	id      string
	applied uint64
	before  int64       // how many entries more it had applied than this node
	tight   bool        // its disk has no room for new jobs
	disk    *diskSample // nil: unknown. logged is this node's count when it asked
	newest  uint32      // the newest version of the cluster that its program knows; 1: it is older than versions
	// diverged says that its state differs from the majority's.
	diverged bool
	// ahead is how far its wall clock is before this node's, up to half of the round trip wrong.
	ahead, roundTrip time.Duration
	at               time.Time // when it answered, with a monotonic reading
	time             told
}

// neighbours is what this node hears from the other members. Raft tells a leader that a follower answers, and nobody how far it
// is, what its clock says or which program it runs.
type neighbours struct {
	mu    sync.Mutex
	known map[string]neighbour
}

// get returns what a member said in the last seconds.
func (n *neighbours) get(id string) (neighbour, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	one, ok := n.known[id]
	return one, ok && time.Since(one.at) < neighboursFor
}

// all returns what every member said that answered in the last seconds.
func (n *neighbours) all() (fresh []neighbour) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, one := range n.known {
		if time.Since(one.at) < neighboursFor {
			fresh = append(fresh, one)
		}
	}
	return fresh
}

// first is how many entries the node that is furthest had applied that this one had not.
func (n *neighbours) first() (entries int64) {
	for _, one := range n.all() {
		entries = max(entries, one.before)
	}
	return entries
}

func (n *neighbours) put(one neighbour) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.known == nil {
		n.known = map[string]neighbour{}
	}
	for id, old := range n.known { // members that are gone
		if time.Since(old.at) > time.Minute {
			delete(n.known, id)
		}
	}
	n.known[one.id] = one
}

// askNeighbours asks every other member again and again, until ctx is done.
func (n *Node) askNeighbours(ctx context.Context) error {
	wrong := wrongClocks{}
	ticker := time.NewTicker(neighboursEvery)
	defer ticker.Stop()
	var asking sync.WaitGroup
	defer asking.Wait()
	busy := map[string]chan struct{}{} // by address: closed when the last question is over
	for {
		for _, address := range n.otherMembers() {
			if over := busy[address]; over != nil {
				select {
				case <-over:
				default:
					continue // it is slow: one question at a time
				}
			}
			over := make(chan struct{})
			busy[address] = over
			asking.Go(func() {
				defer close(over)
				if one, err := n.ask(ctx, address); err == nil {
					n.hear(one)
				}
			})
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			n.lookAtProgress()
			n.lookAtIntake()
			_, leads := n.Leading()
			wrong.tell(n.logger, n.cfg.NodeID, leads, n.clocksAhead())
		}
		n.rest(ctx)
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

// ask asks one node for what a neighbour is.
func (n *Node) ask(ctx context.Context, apiAddress string) (neighbour, error) {
	ctx, cancel := context.WithTimeout(ctx, neighboursFor)
	defer cancel()
	asked, wall, logged := time.Now(), n.cfg.Now(), n.logged()
	response, err := n.client(apiAddress).ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
	if connect.CodeOf(err) == connect.CodeUnauthenticated { // possibly a node of another cluster
		n.http.CloseIdleConnections()
	}
	if err != nil {
		return neighbour{}, err
	}
	s := response.Msg
	id, ours, theirs := n.memberAtAPI(apiAddress), n.ClusterID(), s.GetClusterId()
	if id != "" && id != s.GetNodeId() || ours != "" && theirs != "" && ours != theirs {
		n.dialed.Disconnect(apiAddress) // forwarded calls use the same connection
		return neighbour{}, fmt.Errorf("cluster: %s is node %s of cluster %s", apiAddress, s.GetNodeId(), theirs)
	}
	one := neighbour{id: s.GetNodeId(), applied: s.GetAppliedIndex(), newest: max(1, s.GetNewestVersion()), tight: s.GetDiskFull(), at: time.Now()}
	applied, _ := n.replica.machine().Applied()
	one.before = int64(one.applied) - int64(applied)
	if d := s.GetDisk(); d.GetReservedBytes() > 0 {
		one.disk = &diskSample{free: d.GetFreeBytes(), reserve: d.GetReservedBytes(), logged: logged}
	}
	one.diverged = s.GetDivergedIndex() != 0
	one.roundTrip = one.at.Sub(asked)
	one.time = toldBy(s, one.roundTrip)
	if s.GetNowMs() != 0 {
		one.ahead = time.UnixMilli(s.GetNowMs()).Sub(wall.Round(0).Add(one.roundTrip / 2))
	}
	return one, nil
}
