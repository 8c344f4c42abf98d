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
	// zoneCheckInterval is how often the leader looks for a newer time zone database, which its
	// host may get at any time.
	zoneCheckInterval = time.Minute
	// zoneCommandBytes is the approximate size of the zone rules in one command.
	zoneCommandBytes = 128 << 10
	// zoneScanPage is how many schedules are read between checks that the term has not ended.
	zoneScanPage = 1000
)

// zoneUpdater replicates the leader's time zone rules when they are newer than those in the state.
type zoneUpdater struct {
	engine        *engine.Engine
	machine       *fsm.Machine
	newest        func() zones.Database
	logger        *slog.Logger
	waitWhileCalm func(context.Context)
	// set after one scan per process for schedules from before version 2, whose rules the state may
	// lack
	scanned *atomic.Bool
}

// startZoneUpdater starts the updater for one term. stop ends it and waits.
func (i *instance) startZoneUpdater(ctx context.Context, e *engine.Engine) (stop func()) {
	k := &zoneUpdater{engine: e, machine: i.node.replica.Machine(), newest: i.node.cfg.zones, logger: i.node.logger, waitWhileCalm: i.node.waitWhileCalm, scanned: &i.node.zonesScanned}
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

func (k *zoneUpdater) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := k.update(ctx); err != nil && ctx.Err() == nil {
			k.logger.Warn("cannot update time zone rules; schedules keep the current ones", "error", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(zoneCheckInterval):
		}
		k.waitWhileCalm(ctx)
	}
}

// update proposes the rules of the zones for which this node has a newer release than the state.
func (k *zoneUpdater) update(ctx context.Context) error {
	if k.machine.Version() < fsm.VersionZones {
		return nil
	}
	behind, err := k.outdated(ctx)
	if err != nil {
		return err
	}
	size, some := 0, []*fsmpb.ZoneRules(nil)
	for i, z := range behind {
		if some, size = append(some, z), size+len(z.Data); size < zoneCommandBytes && i < len(behind)-1 {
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
	k.scanned.Store(true)
	return nil
}

// outdated returns the rules to propose: those of the zones that schedules use and for which the
// state has older rules or none.
func (k *zoneUpdater) outdated(ctx context.Context) (all []*fsmpb.ZoneRules, err error) {
	v := k.machine.View()
	defer v.Close()
	stale := map[string]bool{}
	for next := []byte(nil); !k.scanned.Load(); {
		if next, err = v.StaleZones(next, zoneScanPage, stale); err != nil || ctx.Err() != nil {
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
		if err != nil || release < have[name] { // the state's rules are newer
			release, rules, err = v.ZoneRules(name)
		}
		if err == nil && (stale[name] || release > have[name]) {
			all = append(all, &fsmpb.ZoneRules{Name: name, Release: release, Data: rules})
		}
	}
	return all, nil
}
