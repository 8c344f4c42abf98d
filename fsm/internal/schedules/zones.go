package schedules

import (
	"bytes"
	"maps"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/cron"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Countries change their time zone rules, often at a few weeks' notice. So the cluster stores the
// rules of each zone in use as a separate record, and a leader with a newer tz database replaces
// them by a command. Each schedule has its own copy, and a timer updates the copies one by one
// within the entry's budget. Until then a schedule follows its old rules, so every run is computed
// from one consistent set of rules.

const (
	// zonesMax limits the number of zones in one command. The tz database has about 600.
	zonesMax = 1000
	// updateCost is the share of the entry's budget that switching one schedule to new rules costs.
	updateCost = 50
	// pastMax limits how many past runs are examined when new rules move runs into the past.
	pastMax = 100
)

// zoneRules holds the replicated rules of one time zone, and the tz database release that they are
// from.
type zoneRules struct {
	release string
	data    []byte
}

func (z *zoneRules) encode() []byte {
	e := record.NewEncoder(32 + len(z.data))
	e.Str(z.release)
	e.Bytes(z.data)
	return e
}

func decodeZone(b []byte) *zoneRules {
	d := record.NewDecoder("zone", b)
	z := &zoneRules{release: d.Str(), data: d.Bytes()}
	d.End()
	return z
}

// loadZone returns the replicated rules of a time zone, or nil if there are none.
func loadZone(t *txn.Tx, name string) *zoneRules {
	if b := t.Get(keyZone(name)); b != nil {
		return decodeZone(bytes.Clone(b))
	}
	return nil
}

// SetZones stores newer time zone rules and starts a scan that updates the schedules. The leader
// proposes it when its tz database is newer than the replicated rules. Repeating the command
// repeats the scan.
//
// Refusals: INVALID.
func SetZones(t *txn.Tx, c *fsmpb.SetZones) txn.Answer {
	if !t.Since(meta.VersionZones) || len(c.Zones) > zonesMax {
		return txn.Reject(refusal.CodeInvalid,
			"at most %d time zones can be set, and only from cluster version %d", zonesMax, meta.VersionZones)
	}
	for _, z := range c.Zones {
		if _, err := loadLocation(z.Name, z.Data); err != nil || z.Name == "" || len(z.Name) > 255 ||
			len(z.Data) > zoneDataMax || z.Release == "" {
			return txn.Reject(refusal.CodeInvalid, "the rules of time zone %.64q cannot be read: %v", z.Name, err)
		}
	}
	rescan := false
	for _, z := range c.Zones {
		old := loadZone(t, z.Name)
		if old == nil || old.release < z.Release {
			t.Set(keyZone(z.Name), (&zoneRules{z.Release, z.Data}).encode())
		}
		rescan = rescan || old == nil || old.release <= z.Release // equal too: schedules from before version 2 may be stale
	}
	if rescan {
		t.SetTimer(t.Now, record.TimerZones, record.TaskRef{})
	}
	return txn.Answer{}
}

// chooseRules gives a schedule that is being set the replicated rules of its zone, or stores the
// schedule's rules if there are none. An existing schedule keeps its own rules until FireZones
// updates them, because a change here would restart its sequence of runs.
func chooseRules(t *txn.Tx, s, old *schedule, release string) {
	if s.zone == "" || !t.Since(meta.VersionZones) {
		return
	}
	z := loadZone(t, s.zone)
	switch {
	case z == nil && release != "":
		t.Set(keyZone(s.zone), (&zoneRules{release, s.zoneData}).encode())
	case z != nil:
		s.zoneData = z.data
	}
	if old != nil && old.zone == s.zone {
		s.zoneData = old.zoneData
	}
}

// FireZones updates the zone rules of the next schedules whose IDs follow id. If alone is set, it
// updates only the schedule with that ID.
func FireZones(t *txn.Tx, id ScheduleID, alone bool) {
	if alone {
		updateRules(t, id)
		return
	}
	var ids []ScheduleID
	t.Ascend(append(keyProgress(id), 0), []byte{record.TagAgenda + 1}, SetBackMax, func(k, _ []byte) {
		ids = append(ids, ScheduleID(k[1:17]))
	})
	for i, id := range ids {
		updateRules(t, id)
		if i == SetBackMax-1 || (i < len(ids)-1 && t.Spent()) {
			t.SetTimer(t.Now+1, record.TimerZones, id.ref())
			return
		}
	}
}

// updateRules switches a schedule to the replicated rules of its zone.
func updateRules(t *txn.Tx, id ScheduleID) {
	t.Spend(2 * txn.KeyCost)
	a := loadProgress(t, id)
	if a == nil {
		return
	}
	b := t.Get(keySchedule(a.namespace, a.name))
	t.Spend(len(b) / txn.WriteBytesPerCost)
	name, data := storedZone(b)
	if name == "" {
		return
	}
	z := loadZone(t, name)
	if z == nil || bytes.Equal(z.data, data) {
		return
	}
	t.Spend(updateCost)
	s := loadSchedule(t, a.namespace, a.name)
	if a.due == held {
		t.HoldTimer(record.TimerZones, record.TaskRef{Job: record.JobID(id), Step: 1})
		return
	}
	if a.next != 0 && a.next <= t.Wall { // a run is due but delayed: let it fire first, then try again
		due := a.due
		disarm(t, a)
		armAt(t, s, a, due) // a timer from before version 2 uses elapsed time, which may be hours behind
		t.SetWallTimer(due+1, record.TimerZones, record.TaskRef{Job: record.JobID(id), Step: 1})
		return
	}
	next := *s
	next.zoneData = z.data
	record.Must(next.derive()) // SetZones has validated the rules
	t.Set(keySchedule(s.namespace, s.name), next.encode())
	cache(t, &next)
	a.rebase(s, &next, t.Clock().Shown(s.createdMS))
	if !a.paused {
		a.findNext(&next)
	}
	arm(t, &next, a)
}

// rebase moves the schedule's position from the rules of old to those of s, so that no run fires
// twice and none is lost. The last run stands for a local time. If that time is later under the new
// rules, the schedule continues after it. If it is earlier, the new rules may have runs in between
// that never fired. These are treated like any missed runs: only the newest fires.
func (a *progress) rebase(old, s *schedule, createdMS int64) {
	a.catchUpUntil, a.dirty = 0, true
	spec, ok := s.ticks.(*cron.Spec)
	if a.lastHandled == 0 || !ok {
		return
	}
	moved := spec.Moved(time.UnixMilli(a.lastHandled).In(old.loc), s.loc).UnixMilli()
	if moved >= a.last {
		a.last = moved
		return
	}
	if a.last != a.lastHandled {
		return
	}
	at := s.before(a.last + 1)
	for n := 0; n < pastMax && at > max(moved, a.since, createdMS); n++ {
		if old.before(at+1) != at { // not a run under the old rules
			a.addPass(pass{at + 1, a.last})
			a.last = at - 1
			a.since = min(a.since, a.last)
			return
		}
		at = s.before(at)
	}
}

// storedZone decodes only the time zone of a schedule's record.
func storedZone(b []byte) (name string, data []byte) {
	d := record.NewDecoder("schedule", b)
	d.Raw(len(ScheduleID{}))
	d.Int() // created
	d.Int() // updated
	d.Str() // cron
	d.Int() // every
	return d.Str(), d.Bytes()
}

// ZoneRules returns the replicated rules of a time zone, or ErrNotFound.
func (v View) ZoneRules(name string) (release string, data []byte, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(keyZone(name))
	if b == nil {
		return "", nil, job.ErrNotFound
	}
	z := decodeZone(bytes.Clone(b))
	return z.release, z.data, nil
}

// ZoneReleases returns the tz database release of the replicated rules of each zone.
func (v View) ZoneReleases() (all map[string]string, err error) {
	defer record.Catch(&err)
	all = map[string]string{}
	v.Disk.Scan([]byte{record.TagZone}, []byte{record.TagZone + 1}, func(k, b []byte) bool {
		all[string(k[1:])] = record.NewDecoder("zone", b).Str()
		return true
	})
	return all, nil
}

// StaleZones scans up to n schedules, starting at the given key (nil for the first). It adds a
// schedule's zone to stale if the zone has no replicated rules, or if they differ from the
// schedule's copy. It returns the key at which to continue, or nil at the end.
func (v View) StaleZones(from []byte, n int, stale map[string]bool) (next []byte, err error) {
	defer record.Catch(&err)
	if from == nil {
		from = []byte{record.TagSchedule}
	}
	v.Disk.Scan(from, []byte{record.TagSchedule + 1}, func(k, b []byte) bool {
		if n == 0 {
			next = append(next, k...)
			return false
		}
		n--
		if name, data := storedZone(b); name != "" && !stale[name] {
			raw := v.Disk.Get(keyZone(name))
			stale[name] = raw == nil || !bytes.Equal(decodeZone(raw).data, data)
		}
		return true
	})
	maps.DeleteFunc(stale, func(_ string, is bool) bool { return !is })
	return next, nil
}
