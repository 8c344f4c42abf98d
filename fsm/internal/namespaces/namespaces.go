// Package namespaces enforces per-namespace quotas and deletes namespaces.
//
// A namespace exists as soon as anything is in it. It has a record only while it has a Quota or is
// being deleted, and all such records are also kept in memory. SetNamespace sets the quotas, and
// Admit applies them to every submission. DeleteNamespace starts a deletion, which a timer
// continues in limited steps while the namespace rejects new work.
package namespaces

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of namespaces to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// memory holds the namespaces that have a record, so that a submission needs no read from the
// store.
type memory struct {
	all     map[string]*namespace
	touched []*namespace // namespaces whose rate limiter has changed since the last commit
}

// Load reads the namespace records into memory.
func Load(m *kernel.Machine) {
	mem := &memory{all: map[string]*namespace{}}
	m.Stored().Scan([]byte{record.TagNamespace}, []byte{record.TagNamespace + 1}, func(k, b []byte) bool {
		n := decodeNamespace(parseNamespace(k), bytes.Clone(b))
		mem.all[n.name] = n
		return true
	})
	m.SetFeatureMemory(txn.MemoryNamespaces, mem)
}

func memoryOf(m txn.MemoryOwner) *memory { return m.FeatureMemory(txn.MemoryNamespaces).(*memory) }

func allNamespaces(t *txn.Tx) map[string]*namespace { return memoryOf(t.Env).all }

// Flush stores the rate limiters that have changed since the last commit.
func Flush(t *txn.Tx) {
	m := memoryOf(t.Env)
	for _, n := range m.touched {
		n.dirty = false
		if m.all[n.name] == n {
			t.Set(keyNamespace(n.name), n.encode())
		}
	}
	m.touched = m.touched[:0]
}

// Check compares the namespaces in memory with those that are stored.
func (c Checker) Check() {
	c.checkStorage()
	stored, m := 0, memoryOf(c.Machine)
	c.Machine.Stored().Scan([]byte{record.TagNamespace}, []byte{record.TagNamespace + 1}, func(k, b []byte) bool {
		n := m.all[parseNamespace(k)]
		stored++
		if n == nil || (!n.dirty && !bytes.Equal(n.encode(), b)) {
			c.Bad("namespace %s is stored and not the one in memory", parseNamespace(k))
			return true
		}
		if n.stage != 0 {
			c.Timers[string(record.KeyTimer(n.dueMS, record.TimerDeleteNamespace, n.timer()))] = true
		}
		return true
	})
	if stored != len(m.all) {
		c.Bad("%d namespaces are stored and %d in memory", stored, len(m.all))
	}
}
