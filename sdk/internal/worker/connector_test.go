package worker

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// Single errors add no pause. A cluster that returns from an outage renews the lease, which a pause
// of more than a heartbeat could miss.
func TestWorker_LimitsThePauseForAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const beat = 100 * time.Millisecond
		c := &connector{session: &session{lease: lease{beat: beat}}}
		c.outage.begins(func(error) {})
		for _, want := range []time.Duration{0, beat} {
			if got := c.refusalPause(http.StatusTooManyRequests); got != want {
				t.Errorf("the pause is %v, want %v", got, want)
			}
			time.Sleep(time.Second)
		}
	})
}
