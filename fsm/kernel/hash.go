package kernel

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// hashesWaiting bounds the states that wait to be hashed: each keeps the store from dropping what was deleted since. Of more, the oldest is given
// up: whoever still waits has asked last, and a log that is replayed may have any number.
const hashesWaiting = 8

// hashes are the states that are to be hashed. Apply goes on meanwhile: to read a large state takes minutes.
type hashes struct {
	mu      sync.Mutex
	waiting []hashed
	running bool
}

// hashed is the state at an index. Whoever has it is among the readers.
type hashed struct {
	index uint64
	snap  *pebble.Snapshot
	// from and maxBytes select a key range; with maxBytes 0 the whole state is hashed.
	from     []byte
	maxBytes uint64
}

// add returns what is given up for the new one, and whether somebody has to begin.
func (q *hashes) add(one hashed) (over []hashed, begin bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, one)
	if len(q.waiting) > hashesWaiting {
		over, q.waiting = q.waiting[:1:1], q.waiting[1:]
	}
	begin, q.running = !q.running, true
	return over, begin
}

// next returns the one that has waited longest; none: whoever asks ends.
func (q *hashes) next() (one hashed, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.running = len(q.waiting) > 0; !q.running {
		return one, false
	}
	one, q.waiting = q.waiting[0], q.waiting[1:]
	return one, true
}

// hashRequest returns the entry's HashState command, or nil. An index has one hash, so a request for
// the whole state takes precedence over one for a range.
func hashRequest(e *fsmpb.Entry) (request *fsmpb.HashState) {
	for _, c := range e.Commands {
		if k, ok := c.Kind.(*fsmpb.Command_HashState); ok && (request == nil || k.HashState.GetMaxBytes() == 0) {
			request = k.HashState
		}
	}
	return request
}

// hash has the state hashed as it is at this very index. When the machine is closed before that is done, nobody is told a hash.
func (m *Machine) hash(index uint64, c *fsmpb.HashState) {
	wanted := m.Opts.OnHash != nil
	if c.MaxBytes > 0 {
		wanted = m.Opts.OnRangeHash != nil
	}
	if !wanted || m.Readers.enter() != nil {
		return
	}
	over, begin := m.hashes.add(hashed{index, m.db.NewSnapshot(), bytes.Clone(c.From), c.MaxBytes})
	for _, one := range over {
		m.hashOver(one, one.snap.Close())
	}
	if begin {
		m.Opts.Background(m.hashAll)
	}
}

func (m *Machine) hashAll() {
	for one, more := m.hashes.next(); more; one, more = m.hashes.next() {
		err := m.hashAndReport(one)
		m.hashOver(one, errors.Join(err, one.snap.Close()))
	}
}

func (m *Machine) hashAndReport(one hashed) error {
	d := disk{r: one.snap, in: m.Readers}
	if one.maxBytes > 0 {
		h, next, err := hashRange(d, one.from, one.maxBytes)
		if err == nil {
			m.Opts.OnRangeHash(HashResult{Index: one.index, Hash: h}, next)
		}
		return err
	}
	h, err := hashOf(d)
	if err == nil {
		m.Opts.OnHash(HashResult{Index: one.index, Hash: h})
	}
	return err
}

func (m *Machine) hashOver(one hashed, err error) {
	defer m.Readers.Leave()
	if err != nil && !errors.Is(err, pebble.ErrClosed) {
		m.Opts.OnFatal(ExitCode(err), fmt.Sprintf("hash the state at index %d: %v", one.index, err))
	}
}

// Hash is the hash of the last committed state. It reads everything.
func (m *Machine) Hash() (h string, err error) {
	if err := m.Enter(); err != nil {
		return "", err
	}
	defer m.Readers.Leave()
	snap := m.db.NewSnapshot()
	defer snap.Close()
	return hashOf(disk{r: snap, in: m.Readers})
}

// hashOf is the SHA-256 over all keys and values in key order, but for Raft's configuration, which a
// replay from another log does not have.
func hashOf(d disk) (h string, err error) {
	defer record.Catch(&err)
	s := newStateHash()
	d.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
		s.add(k, v)
		return true
	})
	return s.sum(), nil
}

// rangeKeyCost is added to the size of each key in a range, because small keys take more time to
// read than their bytes suggest. Replicas must agree on it: a change needs a cluster version.
const rangeKeyCost = 64

// hashRange hashes the machine's record, and then the keys that start at from until maxBytes were
// read. The record has the counters, which most divergences change, so every range includes it.
// next is the first key after the range, or nil if there is none.
func hashRange(d disk, from []byte, maxBytes uint64) (h string, next []byte, err error) {
	defer record.Catch(&err)
	s := newStateHash()
	s.add(record.KeyState(), d.MustGet(record.KeyState()))
	read := uint64(0)
	d.Scan(from, nil, func(k, v []byte) bool {
		switch {
		case k[0] == record.TagConf: // not part of the state, so it must not move the range's end
		case read >= maxBytes:
			next = bytes.Clone(k)
		default:
			s.add(k, v)
			read += uint64(len(k) + len(v) + rangeKeyCost)
		}
		return next == nil
	})
	return s.sum(), next, nil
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
