package store

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"sync"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Hash returns the SHA-256 of all keys and values in key order. It leaves out Raft's configuration,
// which a replay from another log does not have.
func (r Reader) Hash() (sum string, err error) {
	defer record.Catch(&err)
	h := newStateHash()
	r.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
		h.add(k, v)
		return true
	})
	return h.sum(), nil
}

// rangeKeyCost is added to the size of each key in a range, because small keys take more time to
// read than their bytes suggest. Replicas must agree on it: a change needs a cluster version.
const rangeKeyCost = 64

// HashRange hashes the machine's record, and then about maxBytes of keys and values, starting with
// the key from. The record has the counters, which most divergences change, so every range includes
// it. next is the first key after the range, or nil if there is none.
func (r Reader) HashRange(from []byte, maxBytes uint64) (sum string, next []byte, err error) {
	defer record.Catch(&err)
	h := newStateHash()
	h.add(record.KeyState(), r.Get(record.KeyState()))
	read := uint64(0)
	r.Scan(from, nil, func(k, v []byte) bool {
		switch {
		case k[0] == record.TagConf: // not part of the state, so it must not move the range's end
		case read >= maxBytes:
			next = bytes.Clone(k)
		default:
			h.add(k, v)
			read += uint64(len(k) + len(v) + rangeKeyCost)
		}
		return next == nil
	})
	return h.sum(), next, nil
}

type stateHash struct{ h hash.Hash }

func newStateHash() stateHash { return stateHash{sha256.New()} }

func (s stateHash) add(k, v []byte) {
	if k[0] == record.TagConf {
		return
	}
	var n [8]byte
	binary.BigEndian.PutUint32(n[:4], uint32(len(k)))
	binary.BigEndian.PutUint32(n[4:], uint32(len(v)))
	s.h.Write(n[:])
	s.h.Write(k)
	s.h.Write(v)
}

func (s stateHash) sum() string { return hex.EncodeToString(s.h.Sum(nil)) }

// maxQueuedHashes limits the snapshots that wait to be hashed, since each keeps deleted keys on
// disk. The oldest is dropped: a replayed log may have any number of requests, and only the latest
// can still have a caller.
const maxQueuedHashes = 8

type hashQueue struct {
	mu      sync.Mutex
	waiting []queuedHash
	running bool
}

type queuedHash struct {
	index    uint64
	snapshot Snapshot
	hash     func(Reader) error
}

// HashLater takes a snapshot, which has the given log index, and calls hash with it through
// Options.Background: reading a large state takes minutes. If the store closes first, or too many
// later requests arrive, hash is not called or is aborted. Any other error is fatal.
func (s *Store) HashLater(index uint64, hash func(Reader) error) {
	snapshot, err := s.Snapshot()
	if err != nil {
		return
	}
	dropped, start := s.hashes.push(queuedHash{index, snapshot, hash})
	for _, h := range dropped {
		s.endHash(h, nil)
	}
	if start {
		s.opts.Background(func() {
			for h, ok := s.hashes.pop(); ok; h, ok = s.hashes.pop() {
				s.endHash(h, h.hash(h.snapshot.Reader))
			}
		})
	}
}

func (s *Store) endHash(h queuedHash, err error) {
	if err = errors.Join(err, h.snapshot.Close()); err != nil && !errors.Is(err, ErrClosed) {
		s.opts.OnFatal(ExitCode(err), fmt.Sprintf("hash the state at index %d: %v", h.index, err))
	}
}

// push returns the requests that no longer fit, and whether the caller must start a consumer.
func (q *hashQueue) push(h queuedHash) (dropped []queuedHash, start bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, h)
	if len(q.waiting) > maxQueuedHashes {
		dropped, q.waiting = q.waiting[:1:1], q.waiting[1:]
	}
	start, q.running = !q.running, true
	return dropped, start
}

// pop returns the oldest request. If there is none, the consumer must stop.
func (q *hashQueue) pop() (h queuedHash, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running = len(q.waiting) > 0
	if !q.running {
		return h, false
	}
	h, q.waiting = q.waiting[0], q.waiting[1:]
	return h, true
}
