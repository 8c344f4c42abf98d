package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster/zones"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const (
	// zonesEvery is how often a leader looks for a newer time zone database: its machine may get one at any time.
	zonesEvery = time.Minute
	// zonesBytes is how much of it a command has, about.
	zonesBytes = 128 << 10
	// zonesPage is how many schedules are read before it looks whether the term goes on.
	zonesPage = 1000
)

// zoneKeeper has the log follow the newest rules of time zones that a leader has.
type zoneKeeper struct {
	engine  *engine.Engine
	machine *fsm.Machine
	newest  func() zones.Database
	logger  *slog.Logger
	rest    func(context.Context)
	read    *atomic.Bool // the schedules were, once in a node's life: those of before version 2 may go by rules that the log does not have
}

// startZones begins it for a term; stop ends it and waits.
func (i *instance) startZones(ctx context.Context, e *engine.Engine) (stop func()) {
	k := &zoneKeeper{engine: e, machine: i.node.replica.machine(), newest: i.node.cfg.zones, logger: i.node.logger, rest: i.node.rest, read: &i.node.zonesRead}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		k.run(ctx)
	}()
	return func() {
		cancel()
		<-ended
	}
}

func (k *zoneKeeper) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := k.look(ctx); err != nil && ctx.Err() == nil {
			k.logger.Warn("cannot update time zone rules; schedules keep the current ones", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(zonesEvery):
		}
		k.rest(ctx)
	}
}

// look proposes the rules of those zones of which this node has newer ones than the log.
func (k *zoneKeeper) look(ctx context.Context) error {
	if k.machine.Version() < fsm.VersionZones {
		return nil
	}
	behind, err := k.behind(ctx)
	if err != nil {
		return err
	}
	size, some := 0, []*fsmpb.ZoneRules(nil)
	for i, z := range behind {
		if some, size = append(some, z), size+len(z.Data); size < zonesBytes && i < len(behind)-1 {
			continue
		}
		if _, err := k.engine.SetZones(ctx, some); err != nil {
			return err
		}
		size, some = 0, nil
	}
	if len(behind) > 0 {
		k.logger.Info("updated the time zone rules of schedules", "release", behind[0].Release, "zones", len(behind))
	}
	k.read.Store(true)
	return nil
}

// behind finds the zones that schedules have and the log has older rules of, or none.
func (k *zoneKeeper) behind(ctx context.Context) (all []*fsmpb.ZoneRules, err error) {
	v := k.machine.View()
	defer v.Close()
	stale := map[string]bool{}
	for next := []byte(nil); !k.read.Load(); {
		if next, err = v.StaleZones(next, zonesPage, stale); err != nil || ctx.Err() != nil {
			return nil, cmp.Or(err, ctx.Err())
		}
		if next == nil {
			break
		}
	}
	have, err := v.ZoneReleases()
	if err != nil {
		return nil, err
	}
	for name := range have {
		if _, known := stale[name]; !known {
			stale[name] = false
		}
	}
	newest := k.newest()
	for _, name := range slices.Sorted(maps.Keys(stale)) {
		if !stale[name] && have[name] >= newest.Release {
			continue
		}
		rules, release, err := newest.Load(name)
		if err != nil || release < have[name] { // the log knows better
			release, rules, err = v.ZoneRules(name)
		}
		if err == nil && (stale[name] || release > have[name]) {
			all = append(all, &fsmpb.ZoneRules{Name: name, Release: release, Data: rules})
		}
	}
	return all, nil
}
