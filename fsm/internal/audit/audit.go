// Package audit keeps the audit log: who changed what, when, and from where.
//
// Note stores an event in the same log entry as the change that it describes, so neither
// exists without the other. View.AuditEvents lists the events. Each event has a timer that expires
// it after 400 days, and the oldest is deleted early once there are more than 100,000.
package audit

import (
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of the audit log to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// memory is the in-memory state of the audit log.
type memory struct {
	events  int
	index   uint64 // the latest log entry that added events
	inEntry uint32 // the number of events that it added
}

// Load initializes the in-memory state by counting the stored events.
func Load(m *kernel.Machine) {
	l := new(memory)
	m.Stored().Scan([]byte{record.TagAuditEvent}, []byte{record.TagAuditEvent + 1}, func([]byte, []byte) bool {
		l.events++
		return true
	})
	m.SetFeatureMemory(txn.MemoryAudit, l)
}

func memoryOf(m txn.MemoryOwner) *memory { return m.FeatureMemory(txn.MemoryAudit).(*memory) }

// Check verifies the in-memory count of events, and that every event has an expiry timer.
func (c Checker) Check() {
	stored := 0
	c.Machine.Stored().Scan([]byte{record.TagAuditEvent}, []byte{record.TagAuditEvent + 1}, func(k, b []byte) bool {
		d := decodeEvent(parseEventKey(k), b)
		c.Timers[string(record.KeyTimer(d.dueMS, record.TimerAuditEvent, d.Place.ref()))] = true
		stored++
		return true
	})
	if l := memoryOf(c.Machine); stored != l.events {
		c.Bad("%d deeds are stored and %d in memory", stored, l.events)
	}
}
