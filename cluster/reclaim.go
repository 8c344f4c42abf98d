package cluster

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

// reclaimSpace returns the disk space of deleted jobs, until ctx is done. Each node does so by itself.
func (n *Node) reclaimSpace(ctx context.Context) error {
	if n.cfg.Calm != nil { // a test may sleep for years of virtual time
		return nil
	}
	ticker := time.NewTicker(reclaimInterval)
	defer ticker.Stop()
	var warned time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		free, urgent := uint64(math.MaxUint64), false
		if d := n.disk.Load(); d != nil {
			free, urgent = d.free, d.free < 2*d.reserve // before submissions are rejected
		}
		err := n.replica.Machine().Reclaim(ctx, free, urgent)
		if err != nil && ctx.Err() == nil && !errors.Is(err, pebble.ErrClosed) && time.Since(warned) > reclaimWarnInterval {
			warned = time.Now()
			n.logger.Warn("cannot reclaim all disk space of deleted jobs; will retry", "error", err.Error())
		}
	}
}
