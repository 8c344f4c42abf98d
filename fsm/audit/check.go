package audit

import "github.com/fanfold/fanfold/fsm/record"

// Check verifies the in-memory count of events, and that every event has an expiry timer.
func (c Checker) Check() {
	stored := 0
	c.M.Stored().Scan([]byte{record.TagDeed}, []byte{record.TagDeed + 1}, func(k, b []byte) bool {
		d := decodeEvent(parseEventKey(k), b)
		c.Timers[string(record.KeyTimer(d.dueMS, record.DutyDeed, d.Place.ref()))] = true
		stored++
		return true
	})
	if l := memoryOf(c.M); stored != l.events {
		c.Bad("%d deeds are stored and %d in memory", stored, l.events)
	}
}
