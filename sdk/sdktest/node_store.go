package sdktest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// raftStore is an in-memory Raft log and stable store.
type raftStore struct {
	*raft.InmemStore // the log

	mu     sync.Mutex // guards what follows, and appends to the log
	stable map[string][]byte
	grown  chan struct{} // closed when the log has grown
}

func newRaftStore() *raftStore {
	return &raftStore{InmemStore: raft.NewInmemStore(), stable: map[string][]byte{}, grown: make(chan struct{})}
}

// StoreLogs appends to the log and wakes the goroutines that wait for it to grow.
func (m *raftStore) StoreLogs(logs []*raft.Log) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.InmemStore.StoreLogs(logs)
	close(m.grown)
	m.grown = make(chan struct{})
	return err
}

func (m *raftStore) grows() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.grown
}

func (m *raftStore) Set(key, value []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stable[string(key)] = bytes.Clone(value)
	return nil
}

// Get returns nil without an error for a missing key, as Raft expects.
func (m *raftStore) Get(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Clone(m.stable[string(key)]), nil
}

func (m *raftStore) SetUint64(key []byte, value uint64) error {
	return m.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (m *raftStore) GetUint64(key []byte) (uint64, error) {
	value, err := m.Get(key)
	if len(value) < 8 {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), err
}

// compare orders two logs by how up to date they are, as in a Raft election.
func (m *raftStore) compare(other *raftStore) int {
	last := func(m *raftStore) (term, index uint64) {
		var entry raft.Log
		index, _ = m.LastIndex()
		if index > 0 && m.GetLog(index, &entry) == nil {
			term = entry.Term
		}
		return term, index
	}
	aTerm, a := last(m)
	bTerm, b := last(other)
	return cmp.Or(cmp.Compare(aTerm, bTerm), cmp.Compare(a, b))
}

// copyOf snapshots a store, so that later writes of the dying node are lost.
func copyOf(from *raftStore) *raftStore {
	// If the node appended meanwhile, the copy could mix replaced entries with new ones.
	from.mu.Lock()
	defer from.mu.Unlock()
	to := newRaftStore()
	first, _ := from.FirstIndex()
	last, _ := from.LastIndex()
	for i := first; i > 0 && i <= last; i++ {
		entry := new(raft.Log)
		if from.GetLog(i, entry) == nil {
			_ = to.StoreLog(entry)
		}
	}
	to.stable = maps.Clone(from.stable)
	return to
}
