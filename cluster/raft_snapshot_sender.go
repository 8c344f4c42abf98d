package cluster

import (
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/replica"
)

// InstallSnapshot sends a snapshot only in the request's term. In a later one, the state may
// include entries of a term that the receiver does not know yet.
//
// A follower whose acknowledgments were lost may already have the snapshot's last entry. It gets no
// snapshot, since it may have to reject one (see checkNoLaterMembers), and continues from its own log.
func (t *serialTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	// For a moment, Raft replicates twice to a node that has rejoined. A second snapshot would not
	// fit beside the first.
	turn, _ := t.transfers.LoadOrStore(id, make(chan struct{}, 1))
	turn.(chan struct{}) <- struct{}{}
	release := sync.OnceFunc(func() { <-turn.(chan struct{}) })
	defer release()
	if args.Term != t.term() {
		return raft.ErrLeadershipLost
	}
	probe := &raft.AppendEntriesRequest{
		RPCHeader: args.RPCHeader, Term: args.Term, PrevLogEntry: args.LastLogIndex, PrevLogTerm: args.LastLogTerm,
	}
	var probed raft.AppendEntriesResponse
	err := t.addresses.CallVerified(id, target, &probed.RPCHeader, func(at raft.ServerAddress) error {
		return t.Transport.AppendEntries(id, at, probe, &probed)
	})
	switch {
	case err != nil:
	case probed.Success || t.sendEntries(id, target, args, probed.LastLog):
		*resp = raft.InstallSnapshotResponse{RPCHeader: probed.RPCHeader, Term: probed.Term, Success: true}
	default:
		err = t.sendSnapshot(id, target, args, resp, data, release)
	}
	if err == nil && resp.Success {
		t.catchUps.Begin(id, args.LastLogIndex)
	}
	return err
}

// entriesPerRequest is the size of the batches of sendEntries.
const entriesPerRequest = 16

// sendEntries brings a follower whose log ends at last up to a snapshot's index, and reports whether
// this node's log allowed that. Once Raft has chosen a snapshot, it does not ask the follower again,
// not even if that has installed an earlier one whose acknowledgment was lost.
func (t *serialTransport) sendEntries(id raft.ServerID, target raft.ServerAddress, snapshot *raft.InstallSnapshotRequest, last uint64) bool {
	previous := new(raft.Log)
	if last == 0 || last >= snapshot.LastLogIndex || t.entry(last, previous) != nil {
		return false
	}
	for previous.Index < snapshot.LastLogIndex {
		q := &raft.AppendEntriesRequest{RPCHeader: snapshot.RPCHeader, Term: snapshot.Term, PrevLogEntry: previous.Index, PrevLogTerm: previous.Term}
		for index := previous.Index + 1; index <= snapshot.LastLogIndex && len(q.Entries) < entriesPerRequest; index++ {
			if previous = new(raft.Log); t.entry(index, previous) != nil {
				return false
			}
			q.Entries = append(q.Entries, previous)
		}
		var answer raft.AppendEntriesResponse
		if t.AppendEntries(id, target, q, &answer) != nil || !answer.Success {
			return false
		}
	}
	return true
}

// After a failed transfer, the leader pauses for snapshotBackoff times its duration. Otherwise a
// follower that has no room would keep it reading its whole state.
const (
	snapshotBackoff    = 9
	maxSnapshotBackoff = 10 * time.Minute
)

func (t *serialTransport) sendSnapshot(id raft.ServerID, target raft.ServerAddress,
	args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader, release func()) (err error) {
	began, snapshot := time.Now(), data.(*replica.Outgoing)
	if args.Term != t.term() { // sendEntries may have outlasted the term
		return raft.ErrLeadershipLost
	}
	if args.Size, err = snapshot.Start(); err != nil {
		return err
	}
	err = t.addresses.Call(id, target, func(at raft.ServerAddress) error {
		return t.Transport.InstallSnapshot(id, at, args, resp, data)
	})
	if err == nil || resp.Term == 0 { // without a response, the cause was not the follower's disk
		return err
	}
	_ = snapshot.Close()
	release()
	until := time.Now().Add(min(snapshotBackoff*time.Since(began), maxSnapshotBackoff))
	// A follower that restarts may have been repaired.
	for time.Now().Before(until) && t.leads() && args.Term == t.term() && t.followers.Reachable(id) {
		time.Sleep(t.transferTimeout / 10)
	}
	return err
}
