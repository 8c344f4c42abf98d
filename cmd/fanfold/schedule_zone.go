package main

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/zones"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// zoneOf is where a schedule's clocks are: those of an interval, which has no zone, are this machine's.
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

// storedZone is zoneOf the schedule of that name. Of one that is not there it is UTC: the call that follows says so.
func storedZone(ctx context.Context, client *apiclient.Client, namespace, name string) (*time.Location, error) {
	m, err := storedSchedule(ctx, client, namespace, name)
	if m == nil || err != nil {
		return time.UTC, err
	}
	return zoneOf(m)
}

// inZone prints a time with the name of the zone whose clocks show it.
func inZone(ms int64, zone *time.Location) string {
	name := " (" + zone.String() + ")"
	if zone == time.Local {
		name = " (local time)"
	}
	return time.UnixMilli(ms).In(zone).Format(time.RFC3339) + name
}
