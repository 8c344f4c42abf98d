package schedules

import (
	"bytes"
	"maps"
	"time"

	"github.com/fanfold/fanfold/fsm/cron"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Countries change their clocks, often with a notice of weeks. So the rules of the zones that schedules have are records of
// their own, which a leader with a newer release of the database replaces by a command. Schedules keep a copy of what they go
// by, and take the new rules one after another, under the budget of an entry: until then a schedule ticks by its old ones,
// and each of its ticks comes from one set of rules.

// VersionZones is the version that SetZones may be proposed from, and SetSchedule.zone_release.
const VersionZones = kernel.VersionZones

const (
	// zonesMax bounds the zones of a command. The database has 600.
	zonesMax = 1000
	// takeCost is what it takes a schedule to find its next tick by other rules.
	takeCost = 50
	// pastMax bounds the ticks that are looked at when new rules put some into the past.
	pastMax = 100
)

// zoneRules are those of a zone, as the log has them.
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

// zone finds the rules of a zone that the log has, nil when it has none. The result is not to be changed.
func (t Tx) zone(name string) *zoneRules {
	if b := t.Get(keyZone(name)); b != nil {
		return decodeZone(bytes.Clone(b))
	}
	return nil
}

// SetZones takes newer rules of time zones, and has the stored schedules follow. Proposed by a leader whose database is newer
// than what the log has.
//
// Refusals: INVALID.
// Again: looks at the schedules again.
func (t Tx) SetZones(c *fsmpb.SetZones) kernel.Answer {
	if !t.Since(kernel.VersionZones) || len(c.Zones) > zonesMax {
		return kernel.No(kernel.CodeInvalid, "at most %d time zones can be set, and only from cluster version %d", zonesMax, kernel.VersionZones)
	}
	for _, z := range c.Zones {
		if _, err := time.LoadLocationFromTZData(z.Name, z.Data); err != nil || z.Name == "" || len(z.Name) > 255 || len(z.Data) > zoneDataMax || z.Release == "" {
			return kernel.No(kernel.CodeInvalid, "the rules of time zone %.64q cannot be read: %v", z.Name, err)
		}
	}
	news := false
	for _, z := range c.Zones {
		old := t.zone(z.Name)
		if old == nil || old.release < z.Release {
			t.Set(keyZone(z.Name), (&zoneRules{z.Release, z.Data}).encode())
		}
		news = news || old == nil || old.release <= z.Release // the same: there are schedules of before version 2
	}
	if news {
		t.SetTimer(t.Now, record.DutyZones, record.TaskRef{})
	}
	return kernel.Answer{}
}

// rulesFor gives a schedule that is being set the rules that the log has. One that is there keeps its own: it takes others by FireZones,
// and its ticks must not begin anew for it.
func (t Tx) rulesFor(s, old *schedule, release string) {
	if s.zone == "" || !t.Since(kernel.VersionZones) {
		return
	}
	z := t.zone(s.zone)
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

// FireZones has the next schedules in the order of their ids take the rules that the log has for their zones; alone: this one.
func (t Tx) FireZones(id ScheduleID, alone bool) {
	if alone {
		t.takeRules(id)
		return
	}
	var ids []ScheduleID
	t.Ascend(append(keyAgenda(id), 0), []byte{record.TagAgenda + 1}, SetBackMax, func(k, _ []byte) {
		ids = append(ids, ScheduleID(k[1:17]))
	})
	for i, id := range ids {
		t.takeRules(id)
		if i == SetBackMax-1 || i < len(ids)-1 && t.Spent() {
			t.SetTimer(t.Now+1, record.DutyZones, id.ref())
			return
		}
	}
}

// takeRules has a schedule take the rules that the log has for its zone.
func (t Tx) takeRules(id ScheduleID) {
	t.Spend(2 * kernel.KeyCost)
	a := t.agenda(id)
	if a == nil {
		return
	}
	b := t.Get(keySchedule(a.namespace, a.name))
	t.Spend(len(b) / kernel.WritePerCost)
	name, data := storedZone(b)
	if name == "" {
		return
	}
	z := t.zone(name)
	if z == nil || bytes.Equal(z.data, data) {
		return
	}
	t.Spend(takeCost)
	s := t.schedule(a.namespace, a.name)
	if a.next != 0 && a.next <= t.Wall { // it waits for its jitter, or for its turn: first comes what is due
		due := a.due
		t.disarm(a)
		t.armAt(s, a, due) // its timer may be of before version 2, and go by a clock that is hours behind
		t.SetWallTimer(due+1, record.DutyZones, record.TaskRef{Job: record.JobID(id), Step: 1})
		return
	}
	next := *s
	next.zoneData = z.data
	record.Must(next.derive()) // SetZones has read them
	t.Set(keySchedule(s.namespace, s.name), next.encode())
	t.cache(&next)
	a.takeRules(s, &next, t.Clock().Shown(s.createdMS))
	if !a.paused {
		a.follow(&next)
	}
	t.arm(&next, a)
}

// takeRules moves the last tick to where it is by the new rules, so that none comes twice and none is lost. What it stood for is a time
// that its clock showed: when by the new rules that time is still to come, the ticks go on after it. When it is long past, others may have
// passed with it that nobody has fired. As of all that were missed at once, the newest is.
func (a *agenda) takeRules(old, s *schedule, createdMS int64) {
	a.until, a.dirty = 0, true
	spec, ok := s.ticks.(*cron.Spec)
	if a.decided == 0 || !ok {
		return
	}
	moved := spec.Moved(time.UnixMilli(a.decided).In(old.loc), s.loc).UnixMilli()
	if moved >= a.last {
		a.last = moved
		return
	}
	if a.last != a.decided {
		return
	}
	at := s.before(a.last + 1)
	for n := 0; n < pastMax && at > max(moved, a.since, createdMS); n++ {
		if old.before(at+1) != at { // no tick by the old rules
			a.addPass(pass{at + 1, a.last})
			a.last = at - 1
			a.since = min(a.since, a.last)
			return
		}
		at = s.before(at)
	}
}

// storedZone reads the zone of a schedule's record, and no more.
func storedZone(b []byte) (name string, data []byte) {
	d := record.NewDecoder("schedule", b)
	d.Raw(len(ScheduleID{}))
	d.Int() // created
	d.Int() // updated
	d.Str() // cron
	d.Int() // every
	return d.Str(), d.Bytes()
}

// ZoneRules are the rules of a time zone that the log has; ErrNotFound: it has none.
func (v View) ZoneRules(name string) (release string, data []byte, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(keyZone(name))
	if b == nil {
		return "", nil, kernel.ErrNotFound
	}
	z := decodeZone(bytes.Clone(b))
	return z.release, z.data, nil
}

// ZoneReleases are the releases of the rules that the log has, by zone.
func (v View) ZoneReleases() (all map[string]string, err error) {
	defer record.Catch(&err)
	all = map[string]string{}
	v.Disk.Scan([]byte{record.TagZone}, []byte{record.TagZone + 1}, func(k, b []byte) bool {
		all[string(k[1:])] = record.NewDecoder("zone", b).Str()
		return true
	})
	return all, nil
}

// StaleZones adds to stale the zones of which the log has no rules, or others than a schedule goes by. It looks at up to n schedules, from
// the one that from stands for on (nil: the first), and returns where to go on, nil after the last.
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
