package trial

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/inside"
)

// strainedSync is how much longer each sync takes in the mode Strained.
const strainedSync = 500 * time.Millisecond

// strain makes the disks of all nodes slow while the load lasts.
func (t *trial) strain(working, ctx context.Context) error {
	slow := inside.Order{Disk: inside.Disk{Does: inside.Slow, Log: true, State: true, Delay: strainedSync, SyncsOnly: true}}
	if _, err := t.orderAll(ctx, slow); err != nil {
		return err
	}
	<-working.Done()
	slowed, err := t.orderAll(ctx, inside.Order{})
	if err == nil && slowed == 0 {
		err = errors.New("no sync was slow: give the run more --time")
	}
	t.Note("%6.1fs  %d syncs took %v longer", t.history.Now().Seconds(), slowed, strainedSync)
	return err
}

func (t *trial) orderAll(ctx context.Context, o inside.Order) (slowed int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	for _, n := range t.site.Nodes {
		effects, err := inside.Give(ctx, n.Faults, o)
		if err != nil {
			return slowed, fmt.Errorf("the disk of node %s: %w", n.ID, err)
		}
		slowed += int64(effects.Slowed)
	}
	return slowed, nil
}
