package namespaces

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/record"
)

// Check compares the namespaces in memory with those that are stored.
func (c Checker) Check() {
	stored, m := 0, memoryOf(c.M)
	c.M.Stored().Scan([]byte{record.TagNamespace}, []byte{record.TagNamespace + 1}, func(k, b []byte) bool {
		n := m.all[parseNamespace(k)]
		stored++
		if n == nil || !n.dirty && !bytes.Equal(n.encode(), b) {
			c.Bad("namespace %s is stored and not the one in memory", parseNamespace(k))
			return true
		}
		if n.stage != 0 {
			c.Timers[string(record.KeyTimer(n.dueMS, record.DutyNamespace, n.timer()))] = true
		}
		return true
	})
	if stored != len(m.all) {
		c.Bad("%d namespaces are stored and %d in memory", stored, len(m.all))
	}
}
