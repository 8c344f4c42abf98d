package worker

import (
	"strings"
	"sync"
	"time"
)

// zones has the result of zoneOf, by Assignment.TickZone. Loading a zone reads a file.
var zones sync.Map

// Tick returns the scheduled time of the attempt's job, or the zero time.
func (a *Attempt) Tick() time.Time {
	if a.msg.TickMs == 0 {
		return time.Time{}
	}
	tick := time.UnixMilli(a.msg.TickMs)
	if a.msg.TickZone == "" { // the job is from before cluster version 12, and keeps the worker's zone
		return tick
	}
	zone, known := zones.Load(a.msg.TickZone)
	if !known {
		zone = zoneOf(tick, a.msg.TickZone)
		zones.Store(a.msg.TickZone, zone)
	}
	return tick.In(zone.(*time.Location))
}

// zoneOf returns a zone in which tick has the cluster's offset, so that all workers agree on its date,
// even one without that zone or with other rules for it.
func zoneOf(tick time.Time, text string) *time.Location {
	offset, name, _ := strings.Cut(strings.TrimSuffix(text, "]"), "[")
	if zone, err := time.LoadLocation(name); err == nil && tick.In(zone).Format("-07:00") == offset {
		return zone
	}
	parsed, _ := time.Parse("-07:00", offset) // the cluster has formatted it
	_, seconds := parsed.Zone()
	return time.FixedZone(name, seconds)
}
