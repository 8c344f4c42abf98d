package kernel

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// hashRequest returns the entry's HashState command, or nil. An index has one hash, so a request
// for the whole state takes precedence over one for a range.
func hashRequest(e *fsmpb.Entry) (request *fsmpb.HashState) {
	for _, c := range e.Commands {
		if k, ok := c.Kind.(*fsmpb.Command_HashState); ok && (request == nil || k.HashState.GetMaxBytes() == 0) {
			request = k.HashState
		}
	}
	return request
}

// hash answers a HashState command in the background. The entry must have been committed.
func (m *Machine) hash(index uint64, c *fsmpb.HashState) {
	from, maxBytes := bytes.Clone(c.From), c.MaxBytes
	switch {
	case maxBytes > 0 && m.Opts.OnRangeHash != nil:
		m.Store.HashLater(index, func(r store.Reader) error {
			sum, next, err := r.HashRange(from, maxBytes)
			if err == nil {
				m.Opts.OnRangeHash(txn.HashResult{Index: index, Hash: sum}, next)
			}
			return err
		})
	case maxBytes == 0 && m.Opts.OnHash != nil:
		m.Store.HashLater(index, func(r store.Reader) error {
			sum, err := r.Hash()
			if err == nil {
				m.Opts.OnHash(txn.HashResult{Index: index, Hash: sum})
			}
			return err
		})
	}
}

// Hash returns the hash of the last committed state. It reads everything.
func (m *Machine) Hash() (string, error) {
	m.Settle()
	snapshot, err := m.Store.Snapshot()
	if err != nil {
		return "", err
	}
	defer snapshot.Close()
	return snapshot.Hash()
}
