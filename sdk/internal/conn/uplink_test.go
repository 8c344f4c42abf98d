package conn

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// sendWork repeats a message whose upload needs that long, as a worker does with each new link. It
// returns the time until the message has passed.
func sendWork(t *testing.T, router *Router, size int, needs time.Duration) time.Duration {
	t.Helper()
	send := func(ctx context.Context) error {
		select {
		case <-time.After(needs):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	began := time.Now()
	for router.SendWork(t.Context(), "http://proxy", size, send) != nil {
		if time.Since(began) > time.Hour {
			t.Fatalf("a message that needs %v never passes", needs)
		}
	}
	return time.Since(began)
}

func TestSendWork_GivesLargeMessagesTimeWhileTheLinkIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := &Router{paths: map[string]*path{}}
		const size, needs = 200 << 10, 14 * time.Second
		sendWork(t, router, size, needs)
		defer time.Sleep(time.Second) // the timers of the tries must end
		if took := sendWork(t, router, size, needs); took != needs {
			t.Errorf("the next message takes %v, want one try of %v", took, needs)
		}
		if got, _ := router.uplink.begin(100); got != 0 {
			t.Errorf("a small message gets %v more", got)
		}
		sendWork(t, router, size, 3*time.Second)
		if got, _ := router.uplink.begin(size); got != 12*time.Second {
			t.Errorf("on a link that needs 3 s, a lost message would be awaited for %v", got)
		}
		sendWork(t, router, size, time.Millisecond)
		if got, _ := router.uplink.begin(size); got != 0 {
			t.Errorf("on a fast link, a frozen node would hold a message up for %v", got)
		}
	})
}

func TestSendWork_ALostMessageHoldsUpLaterReportsOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := &Router{paths: map[string]*path{}}
		recovery := time.Now().Add(70 * time.Second)
		send := func(ctx context.Context) error {
			if time.Now().Before(recovery) {
				<-ctx.Done()
			}
			return ctx.Err()
		}
		for router.SendWork(t.Context(), "http://proxy", 100<<10, send) != nil {
		}
		if late := time.Since(recovery); late > 15*time.Second {
			t.Errorf("the message passes %v after the route has recovered", late)
		}
	})
}

func TestUplink_TakesNoFailoverForASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link uplink
		const size = 256 << 10
		try := func(size int, took time.Duration, timedOut bool) {
			began := time.Now()
			time.Sleep(took)
			link.note(size, began, timedOut)
		}
		for range 5 {
			try(size, TryTimeout, true)
			try(size, 3*time.Second, false)
		}
		if got, _ := link.begin(size); got != 0 {
			t.Errorf("after single timeouts, the allowance is %v", got)
		}
		for range 2 * slowAfterTimeouts {
			try(size, TryTimeout, true)
			try(100, TryTimeout, true)
		}
		if got, _ := link.begin(size); got != 0 {
			t.Errorf("while small requests time out too, the allowance is %v", got)
		}
		for range slowAfterTimeouts {
			try(size, TryTimeout, true)
			try(size/4, time.Second, false)
		}
		if got, _ := link.begin(size); got <= TryTimeout {
			t.Error("a smaller request has hidden the stall")
		}
		time.Sleep(2 * allowanceLasts)
		if got, _ := link.begin(size); got > TryTimeout {
			t.Errorf("much later, the allowance is %v", got)
		}
	})
}

// A proxy loses all large requests for a while. That looks like a slow link, but the results must
// not wait out the time that a slow link would get.
func TestUplink_LostRequestsDelayResultsAboutAsLongAsTheyAreLost(t *testing.T) {
	const size, uploads = 256 << 10, 10
	for _, outage := range []time.Duration{12 * time.Second, 25 * time.Second, 45 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			router := &Router{paths: map[string]*path{}, moved: make(chan struct{})}
			defer time.Sleep(time.Second) // the timers of the tries must end
			began := time.Now()
			send := func(ctx context.Context) error {
				if time.Since(began) < outage {
					<-ctx.Done()
				}
				time.Sleep(500 * time.Millisecond)
				return ctx.Err()
			}
			var chunks, report sync.WaitGroup
			for range uploads {
				chunks.Go(func() {
					for router.Try(t.Context(), "http://proxy", 0, TryTimeout, size, send) != nil {
					}
				})
			}
			report.Go(func() {
				time.Sleep(outage - 100*time.Millisecond) // so its try ends last, unless it is abandoned
				for router.SendWork(t.Context(), "http://proxy", size, send) != nil {
				}
			})
			chunks.Wait()
			chunksTook := time.Since(began)
			report.Wait()
			if took := time.Since(began); chunksTook > 2*outage || took > chunksTook+2*time.Second {
				t.Errorf("after an outage of %v, the chunks arrive at %v, the report at %v", outage, chunksTook, took)
			}
		})
	}
}
