package webhooks

import (
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SkipPlaces inserts a gap of n positions into an endpoint's list of ended deliveries. It is only
// for tests, which are in fsm/internal/featuretest.
func SkipPlaces(m *kernel.Machine, endpoint string, n uint64) {
	hooks := m.FeatureMemory(txn.MemoryWebhooks).(*hooks)
	p := hooks.byName["default"][endpoint]
	p.tail += n
	hooks.touch(p)
}
