// Package namespaces bounds what a part of the users may take of a cluster, and removes all that they have. A namespace is there as soon as something
// is in it; it has a record only when something is set. Begin with SetNamespace, and with Admit, which every submission passes.
package namespaces

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx is the kernel's transaction, with what namespaces do in it.
type Tx struct{ *kernel.Tx }

// In is t as namespaces have it.
func In(t *kernel.Tx) Tx { return Tx{t} }

// View is the kernel's view, with what there is to read of namespaces.
type View struct{ *kernel.View }

// Of is v as namespaces have it.
func Of(v *kernel.View) View { return View{v} }

// Checker is the kernel's check, with the invariants of namespaces.
type Checker struct{ *kernel.Checker }

// For is c as namespaces have it.
func For(c *kernel.Checker) Checker { return Checker{c} }

// memory is the namespaces for which something is set: a submission looks its own up.
type memory struct {
	all     map[string]*namespace
	touched []*namespace // have counted submissions since the last commit, which writes them
}

// Load reads them.
func Load(m *kernel.Machine) {
	of := &memory{all: map[string]*namespace{}}
	m.Stored().Scan([]byte{record.TagNamespace}, []byte{record.TagNamespace + 1}, func(k, b []byte) bool {
		n := decodeNamespace(parseNamespace(k), bytes.Clone(b))
		of.all[n.name] = n
		return true
	})
	m.SetFeatureMemory(kernel.MemoryNamespaces, of)
}

func memoryOf(m *kernel.Machine) *memory { return m.FeatureMemory(kernel.MemoryNamespaces).(*memory) }

func (t Tx) all() map[string]*namespace { return memoryOf(t.M).all }

// Flush writes what submissions have counted since the last commit.
func (t Tx) Flush() {
	m := memoryOf(t.M)
	for _, n := range m.touched {
		if n.dirty = false; m.all[n.name] == n {
			t.Set(keyNamespace(n.name), n.encode())
		}
	}
	m.touched = m.touched[:0]
}
