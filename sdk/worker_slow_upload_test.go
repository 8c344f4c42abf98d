package sdk_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (s *scripted) SendWork(ctx context.Context, r *apiv1.SendWorkRequest) (*apiv1.WorkResponse, error) {
	if s.call == nil {
		return s.UnimplementedFanfoldHandler.SendWork(ctx, r)
	}
	return answer[apiv1.WorkResponse](s.call("SendWork", r))
}

// The leader sends keep-alive messages, as it does through a proxy, but nothing reaches it on the stream.
func TestWorker_KeepsItsLeaseBesideAnUploadForALimitedTime(t *testing.T) {
	for name, test := range map[string]struct {
		size     int
		revokes  bool
		queueing time.Duration // a round trip, from the second heartbeat on; a new connection needs three
		min, max time.Duration // when the task that must not overlap stops
		warns    bool
	}{
		"a large result": {size: 100_000, min: 5 * time.Minute, max: 6 * time.Minute, warns: true},
		"a full link": {
			size: 100_000, queueing: 5500 * time.Millisecond, min: 5 * time.Minute, max: 6 * time.Minute, warns: true,
		},
		"a small result": {size: 100, min: 14 * time.Second, max: 16 * time.Second},
		"a revocation":   {size: 100_000, revokes: true, max: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var stopped atomic.Bool
				exclusive := sdk.NewTask("exclusive", func(ctx context.Context, _ int) (int, error) {
					<-ctx.Done()
					stopped.Store(true)
					return 0, ctx.Err()
				})
				text := sdk.NewTask("text", func(context.Context, int) (string, error) {
					return strings.Repeat("x", test.size), nil
				})
				l, stop, done := startWorker(t, sdk.WorkerConfig{}, exclusive, text)
				defer time.Sleep(time.Minute) // the delayed dials and responses must end
				l.node.call = func(_ string, msg any) (any, error) {
					time.Sleep(time.Duration(l.dialDelay.Swap(int64(3*test.queueing))) / 3)
					res := &apiv1.WorkResponse{Heartbeat: true}
					for _, f := range msg.(*apiv1.SendWorkRequest).Held {
						if test.revokes && f.Index == 1 {
							res.Revokes = append(res.Revokes, &apiv1.Revoke{Fence: f, Cause: "LEASE_LOST"})
						}
					}
					return res, nil
				}
				s := l.next(t, false)
				began := time.Now()
				s.assign("exclusive", "1", 0, 1)
				s.assign("text", "1", 0, 2)
				for !stopped.Load() && time.Since(began) <= test.max {
					s.send(new(apiv1.WorkResponse))
					time.Sleep(time.Second)
					synctest.Wait()
				}
				if took := time.Since(began); took < test.min || took > test.max {
					t.Errorf("the task ran for %v", took)
				}
				if warned := l.logs.has("the upload of a large value is slow"); warned != test.warns {
					t.Errorf("warned: %v", warned)
				}
				s.end <- nil
				stop()
				<-done
			})
		})
	}
}

// A heartbeat that connects behind a large result would need several round trips of a full link.
func TestWorker_ConnectsItsSeparateHeartbeatBeforeALargeResult(t *testing.T) {
	for name, test := range map[string]struct {
		size        int
		needs, want time.Duration // for a heartbeat, and as the delay of a result without a connection
	}{
		"a large result": {size: 100_000, needs: 300 * time.Millisecond, want: 300 * time.Millisecond},
		"a frozen node":  {size: 100_000, needs: 10 * time.Second, want: time.Second},
		"a small result": {size: 100, needs: 300 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				text := sdk.NewTask("text", func(context.Context, int) (string, error) {
					return strings.Repeat("x", test.size), nil
				})
				l, stop, done := startWorker(t, sdk.WorkerConfig{}, text)
				l.node.call = func(string, any) (any, error) {
					time.Sleep(test.needs)
					return &apiv1.WorkResponse{Heartbeat: true}, nil
				}
				s := l.next(t, false)
				// Only the second result follows a recent heartbeat.
				for i, want := range []time.Duration{test.want, 0, test.want} {
					began := time.Now()
					s.assign("text", "1", 0, uint64(i+1))
					s.ack("", s.reports(1)...)
					if took := time.Since(began); took != want {
						t.Errorf("result %d waited %v, want %v", i, took, want)
					}
					for pause := []time.Duration{3 * time.Second, time.Minute, 0}[i]; time.Since(began) < pause; {
						s.answer(<-s.in)
					}
				}
				stop()
				s.leave()
				<-done
				time.Sleep(test.needs) // the node's last response
			})
		})
	}
}
