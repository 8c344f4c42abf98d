package cron_test

import (
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/fsm/internal/cron"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzZoneRules checks that for any zone file that package time accepts, Next and Prev terminate
// and search in the right direction. Such files reach the log from the leader's machine.
func FuzzZoneRules(f *testing.F) {
	var seeds [][]byte
	for _, name := range []string{"Europe/Berlin", "Australia/Lord_Howe", "Pacific/Apia", "Antarctica/Troll", "UTC"} {
		rules, err := tzdata.Load(name)
		if err != nil {
			f.Fatal(err)
		}
		seeds = append(seeds, rules)
	}
	testrun.FuzzBatch{Seeds: seeds, Mutations: 500}.Fuzz(f, func(t *testing.T, rules []byte) {
		zone, err := time.LoadLocationFromTZData("zone", rules)
		if err != nil {
			return
		}
		for _, text := range []string{"30 2 * * *", "*/20 * * * *", "0 0 29 2 *"} {
			spec, err := cron.Parse(text, "")
			if err != nil {
				t.Fatal(err)
			}
			for _, second := range []int64{1_325_200_000, 1_806_190_000, 4_000_000_000} {
				at := time.Unix(second, 0).In(zone)
				if next, prev := spec.Next(at), spec.Prev(at); (!next.IsZero() && !next.After(at)) || prev.After(at) {
					t.Fatalf("%s around %v: %v and %v", text, at, prev, next)
				}
			}
		}
	})
}
