// Package audit keeps what people change: who, what, when and from where. Begin with Note, which writes it beside the change, in the same entry.
package audit

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx is the kernel's transaction, with what the list does in it.
type Tx struct{ *kernel.Tx }

// In is t as the list has it.
func In(t *kernel.Tx) Tx { return Tx{t} }

// View is the kernel's view, with what there is to read of the list.
type View struct{ *kernel.View }

// Of is v as the list has it.
func Of(v *kernel.View) View { return View{v} }

// Checker is the kernel's check, with the invariants of the list.
type Checker struct{ *kernel.Checker }

// For is c as the list has it.
func For(c *kernel.Checker) Checker { return Checker{c} }

// list is what is in memory.
type list struct {
	deeds int
	index uint64 // of the last entry that has added to it, ...
	in    uint32 // ... and how many
}

// Load counts what is stored.
func Load(m *kernel.Machine) {
	l := new(list)
	m.Stored().Scan([]byte{record.TagDeed}, []byte{record.TagDeed + 1}, func([]byte, []byte) bool {
		l.deeds++
		return true
	})
	m.SetFeatureMemory(kernel.MemoryAudit, l)
}

func of(m *kernel.Machine) *list { return m.FeatureMemory(kernel.MemoryAudit).(*list) }
