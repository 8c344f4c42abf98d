package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster/tzdata"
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
	engine            *engine.Engine
	machine           *fsm.Machine
	newest            func() tzdata.Database
	logger            *slog.Logger
	waitWhileReliable func(context.Context)
	// set after one scan per process for schedules from before version 2, whose rules the state may
	// lack
	scanned *atomic.Bool
}

// startZoneUpdater starts the updater for one term. stop ends it and waits.
func (i *instance) startZoneUpdater(ctx context.Context, e *engine.Engine) (stop func()) {
	n := i.node
	u := &zoneUpdater{
		engine: e, machine: n.replica.Machine(), newest: n.cfg.zones, logger: n.logger,
		waitWhileReliable: n.waitWhileReliable, scanned: &n.zonesScanned,
	}
	return spawn(ctx, u.run)
}

func (u *zoneUpdater) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := u.update(ctx); err != nil && ctx.Err() == nil {
			u.logger.Warn("cannot update time zone rules; schedules keep the current ones", "error", err)
		}
		sleep(ctx.Done(), zoneCheckInterval)
		u.waitWhileReliable(ctx)
	}
}

// update proposes the rules of the zones for which this node has a newer release than the state.
func (u *zoneUpdater) update(ctx context.Context) error {
	outdated, err := u.outdated(ctx)
	if err != nil {
		return err
	}
	size, batch := 0, []*fsmpb.ZoneRules(nil)
	for i, z := range outdated {
		batch = append(batch, z)
		size += len(z.Data)
		if size < zoneCommandBytes && i < len(outdated)-1 {
			continue
		}
		if _, err := u.engine.SetZones(ctx, batch); err != nil {
			return err
		}
		size, batch = 0, nil
	}
	if len(outdated) > 0 {
		u.logger.Info("updated the time zone rules of schedules", "release", outdated[0].Release, "zones", len(outdated))
	}
	u.scanned.Store(true)
	return nil
}

// outdated returns the rules to propose: those of the zones that schedules use and for which the
// state has older rules or none.
func (u *zoneUpdater) outdated(ctx context.Context) (all []*fsmpb.ZoneRules, err error) {
	v := u.machine.View()
	defer v.Close()
	stale := map[string]bool{}
	for next := []byte(nil); !u.scanned.Load(); {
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
	newest := u.newest()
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

// scheduleWarningPage is how many schedules are read at a time.
const scheduleWarningPage = 1000

// warnOfSchedules logs, once per process, the stored schedules that do not run as their authors
// intended. It reads a page at a time in the background, because there may be a million. It stops
// early if the state is replaced or closed.
func (n *Node) warnOfSchedules(ctx context.Context) error {
	var at []byte
	for {
		next, err := n.replica.Machine().WarnOfSchedules(at, scheduleWarningPage)
		if err != nil || next == nil || ctx.Err() != nil {
			return nil
		}
		at = next
	}
}
