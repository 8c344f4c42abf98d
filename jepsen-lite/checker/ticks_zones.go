package checker

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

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
				skipSchedule(s, "its time zone has other rules since")
			}
		}
	}
}
