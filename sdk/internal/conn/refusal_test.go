package conn

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusals_SlowDownMostIfTheirOwnRetriesHaveExceededTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refusals Refusals
		const ms, s = time.Millisecond, time.Second
		for _, step := range []struct {
			name               string
			status, times      int
			idle, outage, want time.Duration
		}{
			{name: "a single 429", status: 429},
			{name: "other clients exceed the limit", status: 429, outage: s, want: 300 * ms},
			{name: "a dead backend too", status: 502, times: 3},
			{name: "the others still do", status: 429, outage: s, want: 300 * ms},
			{name: "an outage", status: 502, times: 3, idle: time.Hour, outage: s, want: 300 * ms},
			{name: "the limit in an outage", status: 429, outage: s, want: 2 * s},
			{name: "the limit after a welcome", status: 429, idle: 5 * s, want: 2 * s},
			{name: "a single 429 much later", status: 429, idle: time.Hour},
			{name: "the lease has ended", status: 429, outage: 15 * s, want: 3 * s},
			{name: "an error of a node", outage: 15 * s},
		} {
			if step.idle > 0 {
				time.Sleep(step.idle)
				refusals.Welcomed()
			}
			for range step.times - 1 {
				refusals.Pause(step.status, step.outage)
			}
			if got := refusals.Pause(step.status, step.outage); got != step.want {
				t.Errorf("%s: the pause is %v, want %v", step.name, got, step.want)
			}
		}
	})
}
