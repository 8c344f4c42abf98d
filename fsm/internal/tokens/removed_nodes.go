package tokens

import (
	"maps"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetNodeRemoved marks a node as removed, so that every member rejects its certificate, or clears
// the mark so that it may join again. The leader proposes it before it changes the membership. It
// is idempotent.
//
// Refusals: INVALID.
func SetNodeRemoved(t *txn.Tx, c *fsmpb.SetNodeRemoved) txn.Answer {
	switch {
	case !t.Since(meta.VersionRemovedNodes):
		return txn.Reject(refusal.CodeInvalid, "recording removed nodes needs cluster version %d", meta.VersionRemovedNodes)
	case !refusal.ValidName(c.Node):
		return txn.Reject(refusal.CodeInvalid, "a node ID must be 1 to 255 bytes without control characters")
	}
	slot := &memoryOf(t.Env).removed
	removed := maps.Clone(*slot.Load())
	if c.Removed {
		removed[c.Node] = true
		t.Set(keyRemovedNode(c.Node), []byte{1})
	} else {
		delete(removed, c.Node)
		t.Del(keyRemovedNode(c.Node))
	}
	slot.Store(&removed)
	t.EndBatch() // see publish
	return txn.Answer{}
}

// NodeRemoved reports whether a node is recorded as removed. It is safe for concurrent use.
func NodeRemoved(m *kernel.Machine, id string) bool { return (*memoryOf(m).removed.Load())[id] }

func keyRemovedNode(id string) []byte { return append(record.NewKey(record.TagRemovedNode), id...) }

func storedRemovedNodes(m *kernel.Machine) map[string]bool {
	removed := map[string]bool{}
	m.Stored().Scan([]byte{record.TagRemovedNode}, []byte{record.TagRemovedNode + 1}, func(k, _ []byte) bool {
		removed[string(k[1:])] = true
		return true
	})
	return removed
}
