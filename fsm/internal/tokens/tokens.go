// Package tokens stores the cluster's access tokens, and the list of nodes that
// were removed from it.
//
// A Token has a Role and a scope (Bound). Only the hash of its secret is stored. SetToken and
// DeleteToken change the tokens, and Of returns an immutable Set with which any goroutine can
// authenticate a caller.
//
// Authentication is on exactly while at least one token exists. One of them is then always an admin
// token without an expiry, so the operators cannot be locked out.
package tokens

import (
	"bytes"
	"maps"
	"sync/atomic"

	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Checker adds the invariants of tokens to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// Load reads all tokens into memory, because every API call looks one up.
func Load(m *kernel.Machine) {
	all := map[string]*Token{}
	m.Stored().Scan([]byte{record.TagToken}, []byte{record.TagToken + 1}, func(k, b []byte) bool {
		t := decodeToken(parseToken(k), b)
		all[t.Name] = t
		return true
	})
	if m.FeatureMemory(txn.MemoryTokens) == nil { // on a reload, keep the object that other goroutines are reading
		m.SetFeatureMemory(txn.MemoryTokens, new(memory))
	}
	removed := storedRemovedNodes(m)
	memoryOf(m).removed.Store(&removed)
	currentSet(m).Store(newSet(all, decodeNodeKey(m.Stored().Get(keyNodes()))))
}

// publish makes a new set of tokens visible to other goroutines. It also requests a commit to the
// store right after the entry. Otherwise a later rollback would briefly expose the previous tokens
// again.
func publish(t *txn.Tx, s *Set) {
	currentSet(t.Env).Store(s)
	t.EndBatch()
}

// memory is the in-memory state. Its values are immutable and are replaced atomically, so any
// goroutine can read them.
type memory struct {
	tokens  atomic.Pointer[Set]
	removed atomic.Pointer[map[string]bool] // node IDs
}

func memoryOf(m txn.MemoryOwner) *memory { return m.FeatureMemory(txn.MemoryTokens).(*memory) }

func currentSet(m txn.MemoryOwner) *atomic.Pointer[Set] { return &memoryOf(m).tokens }

// Of returns the cluster's current tokens, or nil if there are none and authentication is off. It
// is safe for concurrent use.
func Of(m *kernel.Machine) *Set { return currentSet(m).Load() }

// Check compares the tokens, the inter-node key and the removed nodes in memory with the stored
// ones, and verifies that a permanent admin token exists if any token does.
func (c Checker) Check() {
	stored, hasAdmin := 0, false
	set := currentSet(c.Machine).Load()
	c.Machine.Stored().Scan([]byte{record.TagToken}, []byte{record.TagToken + 1}, func(k, b []byte) bool {
		t := decodeToken(parseToken(k), b)
		stored++
		hasAdmin = hasAdmin || t.permanentAdmin()
		if set == nil || set.all[t.Name] == nil || !set.all[t.Name].equal(t) || set.bySum[t.Sum] != set.all[t.Name] {
			c.Bad("token %s is stored and not the one in memory", t.Name)
		}
		return true
	})
	if nodeKey := decodeNodeKey(c.Machine.Stored().Get(keyNodes())); (set == nil && nodeKey != nil) || (set != nil && !bytes.Equal(nodeKey, set.nodeKey)) {
		c.Bad("what nodes know each other by is stored and not that in memory")
	}
	if !maps.Equal(storedRemovedNodes(c.Machine), *memoryOf(c.Machine).removed.Load()) {
		c.Bad("the stored removed nodes are not those in memory")
	}
	if stored != len(set.List()) || (stored > 0 && !hasAdmin) {
		c.Bad("%d tokens are stored and %d in memory; one of an admin that does not expire: %v", stored, len(set.List()), hasAdmin)
	}
}
