package main

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/zones"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// zoneOf returns the time zone in which times for a schedule are read. An interval schedule has no
// zone, and uses this machine's.
func zoneOf(m *apiv1.Schedule) (*time.Location, error) {
	switch {
	case m.GetZone() == "" && m.GetCron() == "":
		return time.Local, nil
	case m.GetZone() == "" || m.GetZone() == "UTC":
		return time.UTC, nil
	}
	rules, err := zones.Load(m.GetZone())
	if err != nil {
		return nil, exit.With(exit.Usage, "", err)
	}
	return time.LoadLocationFromTZData(m.GetZone(), rules)
}

// storedZone returns the time zone of the named schedule. For a missing schedule it returns UTC,
// and the caller's next request reports the error.
func storedZone(ctx context.Context, client *apiclient.Client, namespace, name string) (*time.Location, error) {
	m, err := storedSchedule(ctx, client, namespace, name)
	if m == nil || err != nil {
		return time.UTC, err
	}
	return zoneOf(m)
}

// inZone formats a time in zone, with the zone's name.
func inZone(ms int64, zone *time.Location) string {
	name := " (" + zone.String() + ")"
	if zone == time.Local {
		name = " (local time)"
	}
	return time.UnixMilli(ms).In(zone).Format(time.RFC3339) + name
}
