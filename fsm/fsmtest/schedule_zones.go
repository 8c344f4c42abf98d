package fsmtest

import (
	"testing"

	"github.com/fanfold/fanfold/cluster/zones"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// RulesOf returns the rules of a time zone from this binary's database. To simulate a newer release
// of a zone, tests pass the rules of a different one.
func RulesOf(t testing.TB, zone string) []byte {
	t.Helper()
	data, err := zones.Load(zone)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// SetZone returns the command that stores a release of a time zone's rules.
func SetZone(name, release string, data []byte) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetZones{SetZones: &fsmpb.SetZones{Zones: []*fsmpb.ZoneRules{{Name: name, Release: release, Data: data}}}}}
}
