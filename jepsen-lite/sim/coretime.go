package sim

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// timeOf returns the cluster clock of a new leader. It can read the other nodes' wall clocks, and
// continues from the previous leader's time. The caller must hold w.mu.
func (w *coreWorld) timeOf(l *coreNode) *engine.Clock {
	wall := func(n *coreNode) time.Time { return time.Now().Add(time.Duration(n.clock.Load())) }
	up := func() time.Duration { return time.Since(w.start) }
	c := engine.NewClock(engine.ClockConfig{
		Wall: func() time.Time { return wall(l) }, Uptime: up,
		Others: func() (all []engine.Reading, members int) {
			for _, n := range w.nodes {
				if n != l {
					all = append(all, engine.Reading{WallMS: wall(n).UnixMilli(), At: up()})
				}
			}
			return all, len(all)
		},
	})
	if w.time != nil {
		if nowMS, wallMS, known := w.time.Times(); known {
			c.Hear(nowMS, wallMS, true)
		}
	}
	w.time = c
	return c
}

// beginLog bootstraps a new cluster. It returns false if the term ends first.
func beginLog(ctx context.Context, log engine.Log, seed uint64) bool {
	id := [16]byte{15: 1}
	binary.BigEndian.PutUint64(id[:], seed)
	entry, err := fsm.EncodeEntry(0, fsm.FoundCluster(id, fsm.Version))
	if err != nil {
		panic(err)
	}
	done := make(chan error, 1)
	log.Propose(entry, func(_ *fsm.Result, err error) { done <- err })
	select {
	case err = <-done:
		return err == nil
	case <-ctx.Done():
		return false
	}
}
