// Package tokens has who may call the cluster, and what. Begin with SetToken, and with Set, by which nodes know a caller.
package tokens

import (
	"sync/atomic"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx is the kernel's transaction, with what tokens do in it.
type Tx struct{ *kernel.Tx }

// In is t as tokens have it.
func In(t *kernel.Tx) Tx { return Tx{t} }

// Checker is the kernel's check, with the invariants of tokens.
type Checker struct{ *kernel.Checker }

// For is c as tokens have it.
func For(c *kernel.Checker) Checker { return Checker{c} }

// Load reads all tokens: every call asks for one, so they are in memory.
func Load(m *kernel.Machine) {
	all := map[string]*Token{}
	m.Stored().Scan([]byte{record.TagToken}, []byte{record.TagToken + 1}, func(k, b []byte) bool {
		t := decodeToken(parseToken(k), b)
		all[t.Name] = t
		return true
	})
	if m.FeatureMemory(kernel.MemoryTokens) == nil { // else this is a reload, and other goroutines read it
		m.SetFeatureMemory(kernel.MemoryTokens, new(memory))
	}
	removed := storedRemovedNodes(m)
	memoryOf(m).removed.Store(&removed)
	of(m).Store(newSet(all, decodeNodes(m.Stored().Get(keyNodes()))))
}

// publish makes a change of the tokens visible. The entry is committed at once: a later rollback
// would otherwise show callers the tokens of before for a moment.
func (t Tx) publish(s *Set) {
	of(t.M).Store(s)
	t.EndBatch()
}

// memory is replaced on each change, so that any goroutine can read it.
type memory struct {
	tokens  atomic.Pointer[Set]
	removed atomic.Pointer[map[string]bool] // node IDs
}

func memoryOf(m *kernel.Machine) *memory { return m.FeatureMemory(kernel.MemoryTokens).(*memory) }

func of(m *kernel.Machine) *atomic.Pointer[Set] { return &memoryOf(m).tokens }

// Of is the tokens that a cluster has by now, from any goroutine; nil: none, and it asks nobody for one.
func Of(m *kernel.Machine) *Set { return of(m).Load() }
