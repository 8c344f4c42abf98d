package cluster

import (
	"context"
	"time"
)

const (
	rareKeysInterval = 10 * time.Second
	// rareKeysRestFactor limits the indexing to a twentieth of a core.
	rareKeysRestFactor = 19
)

// indexRareKeys maintains the index with which reads skip successful jobs and retention timers,
// until ctx is done.
func (n *Node) indexRareKeys(ctx context.Context) error {
	for ctx.Err() == nil {
		began := time.Now()
		// After an error, reads are only slower. Usually a snapshot has just replaced the state.
		if err := n.Machine().Store.IndexRareKeys(ctx); err != nil {
			n.logger.Debug("cannot index unfinished and failed jobs; will retry", "error", err.Error())
		}
		if n.cfg.Reliable != nil { // a test may sleep for years of virtual time
			return nil
		}
		sleep(ctx.Done(), max(rareKeysInterval, rareKeysRestFactor*time.Since(began)))
	}
	return nil
}
