package checker

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// timetable computes a schedule's ticks and when each is due. All times are Unix ms.
type timetable struct {
	set              *fsmpb.SetSchedule
	anchor, interval int64         // for an interval, or a cron that fires every second
	spec             *fsm.CronSpec // for any other cron; fsm/internal/cron is tested against its own oracle
	zone             *time.Location
}

func newTimetable(c *fsmpb.SetSchedule, created int64) (w timetable, err error) {
	w = timetable{set: c, anchor: created, interval: c.EveryMs, zone: time.UTC}
	if c.StartMs != 0 {
		w.anchor = c.StartMs
	}
	switch {
	case c.Cron == "":
		return w, nil
	case c.Cron == "* * * * * *" && len(c.ZoneData) == 0:
		w.anchor, w.interval = 0, 1000
		return w, nil
	case len(c.ZoneData) > 0:
		if w.zone, err = time.LoadLocationFromTZData(c.Zone, c.ZoneData); err != nil {
			return w, err
		}
	}
	w.spec, err = fsm.ParseCron(c.Cron, c.Namespace+"/"+c.Name)
	return w, err
}

// keepStart returns the settings for an updated schedule. If the period is unchanged and the new
// start is within a minute of now, it keeps the old start, so that the ticks do not shift.
func keepStart(c, old *fsmpb.SetSchedule, now int64) *fsmpb.SetSchedule {
	near := c.StartMs > now-60_000 && c.StartMs < now+60_000
	if !near || old.StartMs > now || c.EveryMs != old.EveryMs || c.Cron != old.Cron {
		return c
	}
	c = proto.CloneOf(c)
	c.StartMs = old.StartMs
	return c
}

// same reports whether w and o have the same ticks and due times.
func (w *timetable) same(o *timetable) bool {
	a, b := w.set, o.set
	return a.Cron == b.Cron && a.EveryMs == b.EveryMs && bytes.Equal(a.ZoneData, b.ZoneData) &&
		a.StartMs == b.StartMs && a.EndMs == b.EndMs && a.JitterMs == b.JitterMs
}

// after returns the first tick after ms, or 0 if there is none. The schedule's start is inclusive
// and its end is exclusive.
func (w *timetable) after(ms int64) int64 {
	ms = max(ms, w.set.StartMs-1)
	at := int64(0)
	if w.spec == nil {
		at = w.anchor
		if ms >= at {
			at += ((ms-w.anchor)/w.interval + 1) * w.interval
		} else if w.set.StartMs == 0 {
			at -= (at - ms - 1) / w.interval * w.interval
		}
	} else if next := w.spec.Next(time.UnixMilli(ms).In(w.zone)); !next.IsZero() {
		at = next.UnixMilli()
	}
	if w.set.EndMs != 0 && at >= w.set.EndMs {
		return 0
	}
	return at
}

// dueAt returns the tick's time plus its jitter. The jitter is a hash of the tick, capped so that
// the result precedes the next tick.
func (w *timetable) dueAt(tick int64) int64 {
	most := w.set.JitterMs
	if tick == 0 || most == 0 {
		return tick
	}
	if next := w.after(tick); next != 0 {
		most = min(most, next-tick-1)
	}
	h := sha256.New()
	h.Write([]byte("fanfold tick\x00" + w.set.Namespace + "\x00" + w.set.Name + "\x00"))
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(tick)))
	return tick + int64(binary.BigEndian.Uint64(h.Sum(nil)[2:])%uint64(most+1))
}

// zones holds the time zone rules recorded in the log, by name.
type zones map[string]*fsmpb.ZoneRules

// set returns c with the zone rules that apply. An updated schedule keeps its own, and a new one
// prefers those in the log.
func (z zones) set(c *fsmpb.SetSchedule, old *schedule) *fsmpb.SetSchedule {
	if c.Zone == "" {
		return c
	}
	c = proto.CloneOf(c)
	if known := z[c.Zone]; known != nil {
		c.ZoneData = known.Data
	} else if c.ZoneRelease != "" {
		z[c.Zone] = &fsmpb.ZoneRules{Release: c.ZoneRelease, Data: c.ZoneData}
	}
	if old != nil && old.set != nil && old.set.Zone == c.Zone {
		c.ZoneData = old.set.ZoneData
	}
	return c
}

// change records newer rules. Schedules adopt them at a point that the log does not show, so the
// affected ones are skipped from then on.
func (z zones) change(all []*fsmpb.ZoneRules, models map[string]*schedule) {
	for _, rules := range all {
		if known := z[rules.Name]; known == nil || known.Release < rules.Release {
			z[rules.Name] = rules
		}
		for _, s := range models {
			if s.set != nil && s.set.Zone == rules.Name && !bytes.Equal(s.set.ZoneData, z[rules.Name].Data) {
				skipSchedule(s, "the rules of its time zone have changed")
			}
		}
	}
}
