package conn

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func upload(ctx context.Context, needs time.Duration) error {
	select {
	case <-time.After(needs):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// probingRouter returns a router that gives the size of each probe to send.
func probingRouter(t *testing.T, send func(ctx context.Context, size int) error) *Router {
	sendProbe := func(ctx context.Context, _ string, request *apiv1.ClusterStatusRequest) error {
		return send(ctx, len(request.ProtoReflect().GetUnknown()))
	}
	return NewRouter(t.Context(), Config{URLs: []string{"http://proxy"}, SendProbe: sendProbe})
}

// slowRouter returns a router whose link is too slow for all but the smallest probe.
func slowRouter(t *testing.T) *Router {
	const bytesPerSecond = 14 << 10
	return probingRouter(t, func(ctx context.Context, size int) error {
		return upload(ctx, time.Duration(size)*time.Second/bytesPerSecond)
	})
}

// sendWork repeats a message whose upload needs that long, as a worker does with each new link. It
// returns the time until the message has passed.
func sendWork(t *testing.T, router *Router, size int, needs time.Duration) time.Duration {
	t.Helper()
	send := func(ctx context.Context) error { return upload(ctx, needs) }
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
		router := slowRouter(t)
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
		router := slowRouter(t)
		defer time.Sleep(time.Second) // the timers of the tries must end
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
		router := slowRouter(t)
		link := &router.uplink
		const size = 256 << 10
		try := func(size int, took time.Duration, timedOut bool) {
			began := time.Now()
			time.Sleep(took)
			router.noteTry("http://proxy", size, began, timedOut)
		}
		for range 5 {
			try(size, TryTimeout, true)
			try(size, 3*time.Second, false)
		}
		if got, _ := link.begin(size); got != TryTimeout { // as for any try
			t.Errorf("after single timeouts, the allowance is %v", got)
		}
		for range 2 * slowAfterTimeouts {
			try(size, TryTimeout, true)
			try(100, TryTimeout, true)
		}
		if got, _ := link.begin(size); got != 0 {
			t.Errorf("while small requests time out too, the allowance is %v", got)
		}
		for range slowAfterTimeouts + 2 { // two more, during which the probes end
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

// A proxy loses large requests for a while. That looks like a slow link, but a long try would miss
// the recovery, and its task could time out.
func TestUplink_LostRequestsGetNoLongTry(t *testing.T) {
	const size, roundTrip = 200 << 10, 300 * time.Millisecond
	for _, passing := range []int{1 << 10, 100 << 10} { // the largest size that is not lost
		for outage := 12 * time.Second; outage < 3*time.Minute; outage += 17 * time.Second {
			synctest.Test(t, func(t *testing.T) {
				defer time.Sleep(probeTimeout) // the tries and the probe must end
				recovery := time.Now().Add(outage)
				send := func(ctx context.Context, size int) error {
					if size > passing && time.Now().Before(recovery) {
						return upload(ctx, time.Hour)
					}
					return upload(ctx, roundTrip)
				}
				router := probingRouter(t, send)
				sendResult := func(ctx context.Context) error { return send(ctx, size) }
				var results sync.WaitGroup
				results.Go(func() {
					for router.Try(t.Context(), "http://proxy", 0, TryTimeout, size, sendResult) != nil {
					}
				})
				results.Go(func() {
					for router.SendWork(t.Context(), "http://proxy", size, sendResult) != nil {
					}
				})
				results.Wait()
				if late := time.Since(recovery); late > TryTimeout+roundTrip {
					t.Errorf("after an outage of %v, the results are %v late", outage, late)
				}
			})
		}
	}
}

// A long try is lost, and no other result is there to show that the link has become fast. The node is
// distant, so the probe's duration is all round trips.
func TestUplink_AQuickProbeAbandonsALostLongTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(probeTimeout) // the tries and the probes must end
		const size = 256 << 10
		var isFast atomic.Bool
		router := probingRouter(t, func(ctx context.Context, _ int) error {
			if isFast.Load() {
				return upload(ctx, 700*time.Millisecond)
			}
			return upload(ctx, 4*time.Second)
		})
		sendWork(t, router, size, 14*time.Second)
		send := func(ctx context.Context) error {
			if isFast.Swap(true) {
				return nil
			}
			return upload(ctx, time.Hour)
		}
		began := time.Now()
		for router.Try(t.Context(), "http://proxy", 0, TryTimeout, size, send) != nil {
		}
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("the upload passes %v after the link has become fast", took)
		}
	})
}

func TestUplink_SlowProbesDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(probeTimeout) // the tries and the probes must end
		const size, needs, probeNeeds = 256 << 10, 100 * time.Second, 15 * time.Second
		var probes atomic.Int64
		router := probingRouter(t, func(ctx context.Context, _ int) error {
			probes.Add(1)
			return upload(ctx, probeNeeds)
		})
		send := func(ctx context.Context) error { return upload(ctx, needs) }
		for router.Try(t.Context(), "http://proxy", 0, TryTimeout, size, send) != nil {
		}
		probes.Store(0)
		if err := router.Try(t.Context(), "http://proxy", 0, TryTimeout, size, send); err != nil {
			t.Fatal(err)
		}
		if got := probes.Load(); got > int64(needs/probeNeeds) {
			t.Errorf("one upload has cost %d probes", got)
		}
	})
}

func TestUplink_AQuickAnswerAbandonsTheLongTries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 200 << 10
		router := slowRouter(t)
		defer time.Sleep(time.Second) // the timers of the tries must end
		sendWork(t, router, size, 14*time.Second)
		_, worthwhile := router.uplink.begin(size)
		sendWork(t, router, size, time.Second) // the node is distant
		if worthwhile.Err() == nil {
			t.Error("a long try goes on although the link is fast")
		}
	})
}

func TestTry_GivesAChunkTheTimeThatThePreviousOneNeeded(t *testing.T) {
	for previous, wantPassed := range map[time.Duration]bool{100 * time.Millisecond: false, 3 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			const base, chunk = "http://proxy", 256 << 10
			router := probingRouter(t, func(context.Context, int) error { return nil })
			router.paths[hostOf(base)] = &path{proxied: true}
			try := func(needs time.Duration) error {
				put := func(ctx context.Context) error { return upload(ctx, needs) }
				return router.Try(t.Context(), base, 0, TryTimeout, chunk, put)
			}
			if err := try(previous); err != nil {
				t.Fatal(err)
			}
			router.NoteTimeout(base)
			if err := try(3 * time.Second); (err == nil) != wantPassed {
				t.Errorf("after a chunk that needed %v, the first try of a slow one returns %v", previous, err)
			}
		})
	}
}
