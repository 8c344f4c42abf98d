package statusview

import (
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestMeter_RatesAreOfEachSecondSinceTheLastLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		if m.Began() || m.Next(&apiv1.Counters{JobsSubmitted: 100, Failures: 7}) != nil || !m.Began() {
			t.Error("a first look has rates")
		}
		time.Sleep(2 * time.Second)
		got := m.Next(&apiv1.Counters{JobsSubmitted: 110, JobsSucceeded: 4, JobsFailed: 2, Failures: 1})
		if want := (Rates{Submitted: 5, Ended: 3}); *got != want { // a lower count comes from another cluster
			t.Errorf("%+v, want %+v", *got, want)
		}
	})
}
