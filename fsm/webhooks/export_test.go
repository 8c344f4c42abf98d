package webhooks

import (
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// SkipPlaces inserts a gap of n positions into an endpoint's list of ended deliveries.
func SkipPlaces(m *kernel.Machine, endpoint string, n uint64) {
	hooks := m.Memory[txn.MemoryWebhooks].(*hooks)
	p := hooks.byName["default"][endpoint]
	p.tail += n
	hooks.touch(p)
}
