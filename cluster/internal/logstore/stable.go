package logstore

import (
	"bytes"
	"encoding/binary"
	"strings"
	"sync"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// Raft's keys in the stable store.
const (
	// TermKey is the key of the current term.
	TermKey          = "CurrentTerm"
	voteTermKey      = "LastVoteTerm"
	voteCandidateKey = "LastVoteCand"
)

// stableStore is raft-boltdb, except that a vote's candidate is written before its term.
//
// Raft writes the term first. A crash between the two writes would pair the new term with the
// previous candidate, and Raft would repeat that vote, which it never gave, without checking the
// candidate's log. In the other order, a crash pairs the previous term with the new candidate. That
// is harmless: Raft has already stored the new term as its current one, and rejects requests for
// older terms before it reads the vote.
type stableStore struct {
	*raftboltdb.BoltStore

	mu                      sync.Mutex // guards what follows
	pendingKey, pendingTerm []byte     // of a vote whose candidate has not been written yet
}

// openStable opens or creates the stable store. raft-boltdb commits a transaction when it opens a
// file, which also makes durable what an earlier process wrote but failed to sync.
func openStable(path string) (*stableStore, error) {
	store, err := openBolt(path, 0, false)
	if err != nil {
		return nil, err
	}
	return &stableStore{BoltStore: store}, nil
}

func (s *stableStore) Set(key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := strings.TrimPrefix(string(key), checksumPrefix)
	if name == voteTermKey {
		s.pendingKey, s.pendingTerm = bytes.Clone(key), bytes.Clone(value)
		return nil
	}
	if err := s.BoltStore.Set(key, value); err != nil || name != voteCandidateKey || s.pendingKey == nil {
		return err
	}
	termKey := s.pendingKey
	s.pendingKey = nil
	return s.BoltStore.Set(termKey, s.pendingTerm)
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 checks the length, which raft-boltdb does not.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, atomicfile.Corruptf("stored value %s is not a number", key)
	}
	return binary.BigEndian.Uint64(value), nil
}
