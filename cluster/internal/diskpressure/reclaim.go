package diskpressure

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	reclaimInterval = 5 * time.Second
	// reclaimWarnInterval limits the warnings of a node that stays too full to compact.
	reclaimWarnInterval = time.Minute
)

// reclaimSpace returns the disk space of deleted jobs, until ctx is done. Each node does so by
// itself.
func (m *Monitor) reclaimSpace(ctx context.Context) {
	ticker := time.NewTicker(reclaimInterval)
	defer ticker.Stop()
	var warned time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		free, urgent := uint64(math.MaxUint64), false
		if d := m.disk.Load(); d != nil {
			// Become urgent at twice the reserve, before submissions are rejected.
			free, urgent = d.Free, d.Free < 2*d.Reserve
		}
		err := m.host.Machine().Reclaim(ctx, free, urgent)
		stopping := ctx.Err() != nil || errors.Is(err, pebble.ErrClosed)
		if err != nil && !stopping && time.Since(warned) > reclaimWarnInterval {
			warned = time.Now()
			m.cfg.Logger.Warn("cannot reclaim all disk space of deleted jobs; will retry", "error", err.Error())
		}
	}
}
