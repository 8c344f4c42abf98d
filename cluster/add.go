package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// catchUpWithin is how many entries a new node may lack when it becomes a voter; catchUpPoll is how
	// often it is asked.
	catchUpWithin = 100
	catchUpPoll   = 100 * time.Millisecond
	// addPatience is how long a new node may be silent before it is given up.
	addPatience = 15 * time.Second
	// startTime is how long a person may be ahead of a node that has just been started.
	startTime = 3 * time.Second
)

// emptyNode is what a node with an empty data directory says instead of a cluster's id: it asks that
// nothing of a former node of its name is left, before it starts Raft and asks to be taken in.
const emptyNode = "none"

// AddNode takes a node into the cluster, and returns when it is a voter for good. Repeating the call is
// safe. A node that says that it is empty is not added: what the cluster has under its id is removed.
// Without a clusterID it is not the node that asks, but a person: then the node is asked who it is.
//
// Raft's AddVoter makes a voter at once: with a fourth, still empty one among the voters, the loss of
// one node stops the cluster. So the node first follows without a vote until it has nearly caught up.
//
// Only a leader can do it: engine.ErrNotLeader elsewhere. A *fsm.Refusal says what does not fit.
func (n *Node) AddNode(ctx context.Context, id, raftAddress, apiAddress, clusterID string) (string, error) {
	i, err := n.leader()
	if err != nil {
		return "", err
	}
	if clusterID == "" {
		if _, err := n.checkNewNode(i, id, raftAddress, apiAddress, clusterID); err != nil {
			return "", err
		}
		if clusterID, err = n.introduce(ctx, i, id, raftAddress, apiAddress); err != nil {
			return "", err
		}
	}
	if err := n.changeMembers(ctx); err != nil {
		return "", err
	}
	defer n.changedMembers()
	// What is committed now stays; without it, a change that is rolled back could be taken for done.
	if err := i.log.wait(ctx, func() raft.Future { return i.raft.Barrier(0) }); err != nil {
		return "", err
	}
	if err := n.setRemoved(ctx, id, false); err != nil { // the API has rejected the removed node itself
		return "", err
	}
	if clusterID == emptyNode {
		return n.ClusterID(), n.forget(ctx, i, id, apiAddress)
	}
	known, err := n.checkNewNode(i, id, raftAddress, apiAddress, clusterID)
	if err != nil {
		return "", err
	}
	address := ServerAddress(raftAddress, apiAddress)
	if known != nil && known.Suffrage == raft.Voter && known.Address == address {
		return n.ClusterID(), nil
	}
	if err := n.recognize(ctx, id, known, address); err != nil {
		return "", err
	}
	return n.ClusterID(), n.takeIn(ctx, i, raft.Server{ID: raft.ServerID(id), Address: address}, known)
}

// takeIn makes a node a voter; one that is a voter already gets another address.
func (n *Node) takeIn(ctx context.Context, i *instance, server raft.Server, known *raft.Server) error {
	var index uint64
	err := i.log.wait(ctx, func() raft.Future {
		future := i.raft.AddNonvoter(server.ID, server.Address, 0, 0)
		if future.Error() == nil {
			index = future.Index()
		}
		return future
	})
	if err != nil {
		return fmt.Errorf("add node %s: %w", server.ID, err)
	}
	if known != nil && known.Suffrage == raft.Voter {
		n.logger.Info("node address changed", "moved", server.ID, "from", known.Address, "to", server.Address)
		return nil
	}
	if err := n.waitCaughtUp(ctx, i, server, index); err != nil {
		var silent *errSilent
		if !errors.As(err, &silent) || known != nil {
			return err
		}
		if left := i.log.wait(ctx, func() raft.Future { return i.raft.RemoveServer(server.ID, 0, 0) }); left != nil {
			return refusal(fsm.CodeNotFound, "%v; it remains as a non-voter: remove it with `fanfold cluster remove %s`", err, server.ID)
		}
		return refusal(fsm.CodeNotFound, "%v; the node was not added", err)
	}
	if err := i.log.wait(ctx, func() raft.Future { return i.raft.AddVoter(server.ID, server.Address, index, 0) }); err != nil {
		return fmt.Errorf("promote node %s to voter: %w", server.ID, err)
	}
	n.logger.Info("node joined", "joined", server.ID)
	return nil
}

// errSilent is a new node that has stopped to answer.
type errSilent struct{ what string }

func (e *errSilent) Error() string { return fmt.Sprintf("%s, for %v", e.what, addPatience) }

// waitCaughtUp asks the new node how far it is (Raft knows too, but does not tell), until it has the
// entry by which it follows, one of the present term, and nearly all that came after. A large state may take its time; silence may not.
func (n *Node) waitCaughtUp(ctx context.Context, i *instance, server raft.Server, entry uint64) error {
	ticker := time.NewTicker(catchUpPoll)
	defer ticker.Stop()
	_, apiAddress := transport.SplitAddress(server.Address)
	for heard := time.Now(); ; {
		status, err := n.statusOf(ctx, apiAddress)
		applied, _ := n.replica.machine().Applied()
		switch {
		case err != nil:
		case status.NodeId != string(server.ID):
			return refusal(fsm.CodeConflict, "the node at %s is %s, not %s", apiAddress, status.NodeId, server.ID)
		case status.AppliedIndex >= entry && status.AppliedIndex+catchUpWithin >= applied:
			return nil
		}
		if err == nil && i.peers.reachable(server.ID) {
			heard = time.Now()
		} else if ctx.Err() == nil && time.Since(heard) > addPatience {
			return &errSilent{n.silence(server, err)}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %s is a non-voter and has not caught up yet (last error: %v): %w", server.ID, err, ctx.Err())
		case <-ticker.C:
		}
		if _, err := n.leader(); err != nil {
			return err
		}
	}
}

func (n *Node) silence(server raft.Server, err error) string {
	raftAddress, apiAddress := transport.SplitAddress(server.Address)
	if err != nil {
		return fmt.Sprintf("node %s has been unreachable at %s (%v)", server.ID, apiAddress, err)
	}
	return fmt.Sprintf("node %s has been unreachable at its Raft address %s", server.ID, raftAddress)
}

// forget removes the entry of a node that has lost its disk; an entry under another address is another
// node's.
func (n *Node) forget(ctx context.Context, i *instance, id, apiAddress string) error {
	servers, _ := i.members()
	s, known := member(servers, id)
	if !known {
		return nil
	}
	if _, api := transport.SplitAddress(s.Address); api != apiAddress {
		return refusal(fsm.CodeConflict, "node %s already exists at %s: choose another ID, or remove that node first if it is permanently gone", id, api)
	}
	here, err := n.askBriefly(ctx, apiAddress)
	if err != nil {
		return refusal(fsm.CodeNotFound, "node %s is unreachable from node %s at its advertised address %s: %v", id, n.cfg.NodeID, apiAddress, err)
	}
	if here.NodeId != id || here.ClusterId != "" {
		return refusal(fsm.CodeConflict, "node %s already exists and is running at %s with its data: choose another ID and other addresses", id, apiAddress)
	}
	if err := i.log.wait(ctx, func() raft.Future { return i.raft.RemoveServer(s.ID, 0, 0) }); err != nil {
		return fmt.Errorf("forget node %s: %w", id, err)
	}
	n.logger.Info("member has no data; rejoining it", "member", id)
	return nil
}

// checkNewNode refuses what would harm the cluster; known is the node's entry when it has one.
func (n *Node) checkNewNode(i *instance, id, raftAddress, apiAddress, clusterID string) (known *raft.Server, err error) {
	if !nodeIDForm.MatchString(id) {
		return nil, refusal(fsm.CodeInvalid, "invalid node ID %q: use 1 to 64 letters, digits, dots, dashes or underscores", id)
	}
	for _, a := range []string{raftAddress, apiAddress} {
		if err := checkAddress(a); err != nil {
			return nil, refusal(fsm.CodeInvalid, "node %s: %v", id, err)
		}
	}
	if clusterID != "" && clusterID != n.ClusterID() {
		return nil, n.foreign(id, clusterID)
	}
	servers, _ := i.members()
	for _, s := range servers {
		theirRaft, theirAPI := transport.SplitAddress(s.Address)
		switch {
		case string(s.ID) == id:
			known = &s
		case theirRaft == raftAddress || theirAPI == apiAddress:
			return nil, refusal(fsm.CodeConflict, "node %s already has the address %s: choose another, or remove that node first if it is permanently gone", s.ID, s.Address)
		}
	}
	return known, nil
}

func (n *Node) foreign(id, clusterID string) error {
	return refusal(fsm.CodeConflict, "node %s belongs to cluster %s, but this is cluster %s: restart it with an empty data directory and --join %s",
		id, clusterID, n.ClusterID(), n.cfg.APIAdvertise)
}

// introduce asks a node that a person wants to add who it is, and returns its cluster. One that has no data yet, and was started to join,
// comes by itself: it is waited for.
func (n *Node) introduce(ctx context.Context, i *instance, id, raftAddress, apiAddress string) (clusterID string, err error) {
	servers, _ := i.members()
	known, used := member(servers, id)
	if used && known.Suffrage == raft.Voter && known.Address == ServerAddress(raftAddress, apiAddress) {
		return n.ClusterID(), nil // it is a member already, even if it does not run
	}
	ticker := time.NewTicker(catchUpPoll)
	defer ticker.Stop()
	for began := time.Now(); ; {
		status, err := n.statusOf(ctx, apiAddress)
		if err == nil && status.NodeId == id && status.ClusterId == "" {
			if err := n.setRemoved(ctx, id, false); err != nil { // or it could not ask to join
				return "", err
			}
		}
		switch {
		case err == nil && status.NodeId != id:
			n.dialed.Disconnect(apiAddress)
			return "", refusal(fsm.CodeConflict, "the node at %s is %s, not %s", apiAddress, status.NodeId, id)
		case err == nil && status.ClusterId != "" && status.ClusterId != n.ClusterID():
			return "", n.foreign(id, status.ClusterId)
		case err == nil && status.Advertised != "" && status.Advertised != string(ServerAddress(raftAddress, apiAddress)):
			return "", refusal(fsm.CodeInvalid, "node %s advertises %s, not %s/%s: add it as %s=%s", id, status.Advertised, raftAddress, apiAddress, id, status.Advertised)
		case err == nil && status.ClusterId != "":
			return status.ClusterId, nil
		case err != nil && used && known.Address != ServerAddress(raftAddress, apiAddress):
			return "", refusal(fsm.CodeConflict, "node %s already exists at %s: choose another ID, or remove that node first", id, known.Address)
		case ctx.Err() == nil && (time.Since(began) > addPatience || err != nil && time.Since(began) > startTime):
			return "", n.absent(id, apiAddress, status)
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-ticker.C:
		}
	}
}

// absent refuses a node that does not answer, or that has not come by itself.
func (n *Node) absent(id, apiAddress string, status *apiv1.ClusterStatusResponse) error {
	how := fmt.Sprintf("`fanfold server --id %s --data DIR --join %s`", id, n.cfg.APIAdvertise)
	if status == nil {
		return refusal(fsm.CodeNotFound, "no node is reachable at %s, so nothing was changed: start it with %s, and it joins automatically", apiAddress, how)
	}
	return refusal(fsm.CodeConflict, "node %s has no data and is not trying to join this cluster, so nothing was changed: start it with %s", id, how)
}

// recognize makes sure that a node is where it says, and no other one, before Raft begins to talk to it there. One that was started with this
// machine's loopback address, on another machine, would have the leader talk to itself. And a second node under the id of a member is a copy of
// its data directory, and has its votes: both together could make two leaders.
func (n *Node) recognize(ctx context.Context, id string, known *raft.Server, address raft.ServerAddress) error {
	_, apiAddress := transport.SplitAddress(address)
	here, err := n.askBriefly(ctx, apiAddress)
	if err != nil {
		return refusal(fsm.CodeNotFound, "node %s is unreachable from node %s at its advertised address %s: %v", id, n.cfg.NodeID, apiAddress, err)
	}
	if here.NodeId != id {
		n.dialed.Disconnect(apiAddress)
		return refusal(fsm.CodeConflict, "node %s advertises %s, but from node %s that address reaches node %s: set "+
			"--api-advertise and --raft-advertise to addresses that all nodes can reach",
			id, apiAddress, n.cfg.NodeID, here.NodeId)
	}
	if known == nil || known.Address == address {
		return nil
	}
	_, old := transport.SplitAddress(known.Address)
	there, err := n.askBriefly(ctx, old)
	if err != nil || there.NodeId != id || there.ClusterId != n.ClusterID() || there.Process == here.Process {
		return nil // it has moved
	}
	return refusal(fsm.CodeConflict, "node %s is running at %s, and the process at %s uses a copy of its data "+
		"directory: stop the copy; each node needs its own ID and an empty data directory", id, old, apiAddress)
}
