package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const lostRequest = time.Hour

// slowProxy acknowledges each message after a time that depends on its large part.
type slowProxy struct {
	apiv1connect.FanfoldClient
	// large is asked for the nth request with a large part, from 1.
	large func(n int, index uint64) (time.Duration, error)
	small time.Duration
	began time.Time

	mu     sync.Mutex
	tries  int
	passed map[uint64]time.Duration // by the index of the fence
	logs   int
}

func (p *slowProxy) SendWork(ctx context.Context, request *apiv1.SendWorkRequest) (*apiv1.WorkResponse, error) {
	m := request.Work
	res := &apiv1.WorkResponse{Heartbeat: m.Heartbeat}
	for _, r := range m.Reports {
		res.Acks = append(res.Acks, &apiv1.Ack{Fence: r.Fence, Accepted: true})
	}
	for _, w := range m.JournalWrites {
		res.Acks = append(res.Acks, &apiv1.Ack{Fence: w.Fence, JournalWrite: w.Sequence, Accepted: true})
	}
	needs, logs := p.small, len(m.Logs)
	var err error
	if m.SizeVT() >= largeReport {
		p.mu.Lock()
		p.tries++
		needs, err = p.large(p.tries, res.Acks[0].Fence.Index)
		p.mu.Unlock()
	}
	select {
	case <-time.After(needs):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.logs += logs
	for _, ack := range res.Acks {
		p.passed[ack.Fence.Index] = time.Since(p.began)
	}
	return res, nil
}

// wantPassed checks when the part with that index has passed.
func (p *slowProxy) wantPassed(t *testing.T, index uint64, latest time.Duration) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if at, ok := p.passed[index]; !ok || at > latest {
		t.Errorf("part %d: passed %v at %v, want it by %v", index, ok, at, latest)
	}
}

// pollSlowly returns a welcomed session that sends through the proxy until the test ends.
func pollSlowly(t *testing.T, proxy *slowProxy) *session {
	proxy.began, proxy.passed = time.Now(), map[uint64]time.Duration{}
	polled := pollThrough(t, proxy)
	s := polled.session
	l := &workLink{stream: polled, api: proxy, polling: true, ctx: polled.ctx}
	s.handshake.welcome(l, &apiv1.Welcome{Session: 1, TtlMs: 15_000, Resumed: true}, time.Now())
	ended := make(chan error)
	go func() {
		for s.life.Err() == nil {
			_ = s.sender.sendAll(l, ended) // a new link would repeat the reports
			time.Sleep(100 * time.Millisecond)
			s.mu.Lock()
			s.handshake.resend()
			s.mu.Unlock()
		}
	}()
	t.Cleanup(func() {
		s.end()
		close(ended)
		s.stopTimers()
		time.Sleep(time.Minute) // the timers of the requests must end
	})
	return s
}

func (s *session) postResult(index uint64, size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := fence{index: index}
	s.reports.finalLogs[f] = &apiv1.TaskLog{Fence: f.proto()}
	result := &apiv1.Report_Result{Result: &apiv1.Value{Inline: make([]byte, size)}}
	s.reports.post(f, &apiv1.Report{Fence: f.proto(), Task: &apiv1.Task{}, Outcome: result})
}

func TestBackgroundUpload_DeliversWhatNeedsLongerThanAnyMessageHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &slowProxy{small: 3 * time.Second} // longer than the usual timeout
		proxy.large = func(int, uint64) (time.Duration, error) { return 40 * time.Second, nil }
		s := pollSlowly(t, proxy)
		s.postResult(1, 200_000)
		time.Sleep(10 * time.Second)
		write := &apiv1.JournalWrite{Fence: &apiv1.Fence{Index: 2}, Sequence: 1}
		write.NextInput = &apiv1.Value{Inline: make([]byte, 200_000)}
		a := &Attempt{session: s, fence: fenceOf(write.Fence)}
		s.journal.add(&journalWrite{attempt: a, msg: write, answered: make(chan struct{})})
		s.postResult(3, 100)
		for range 80 {
			time.Sleep(time.Second)
			if s.check(s.lease.isOver) {
				t.Fatalf("the lease is over after %v", time.Since(proxy.began))
			}
		}
		proxy.wantPassed(t, 1, 45*time.Second)
		proxy.wantPassed(t, 2, 85*time.Second)
		proxy.wantPassed(t, 3, 17*time.Second)
		proxy.mu.Lock()
		defer proxy.mu.Unlock()
		if proxy.tries > 4 {
			t.Errorf("%d requests have shared the link for two uploads", proxy.tries)
		}
	})
}

func TestBackgroundUpload_OutlastsLostRequests(t *testing.T) {
	const usual = shortTries // they take 6 s if all are lost
	badGateway := errors.New("bad gateway")
	losing := func(isLost func(n int, index uint64) bool) func(int, uint64) (time.Duration, error) {
		return func(n int, index uint64) (time.Duration, error) {
			return map[bool]time.Duration{true: lostRequest}[isLost(n, index)], nil
		}
	}
	for name, test := range map[string]struct {
		index uint64
		by    time.Duration
		large func(n int, index uint64) (time.Duration, error)
	}{
		"a frozen node gets three": {2, 6 * time.Second, losing(func(n int, _ uint64) bool { return n <= 3 })},
		// The first upload passes after 7 s, which must not delay the duplicate of the second.
		"requests of both uploads": {2, 14 * time.Second, losing(func(n int, _ uint64) bool {
			return n <= usual+3 || n == usual+5
		})},
		"one never passes": {2, 126 * time.Second, losing(func(_ int, index uint64) bool { return index == 1 })},
		"a duplicate fails": {1, 26 * time.Second, func(n int, _ uint64) (time.Duration, error) {
			if n > usual+1 {
				return 0, badGateway
			}
			return 20 * time.Second, nil
		}},
		"the patient request fails": {2, 6 * time.Second, func(n int, _ uint64) (time.Duration, error) {
			if n == usual+1 {
				return 0, badGateway
			}
			return map[bool]time.Duration{true: lostRequest}[n <= usual], nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				proxy := &slowProxy{large: test.large}
				s := pollSlowly(t, proxy)
				s.postResult(1, 200_000)
				s.postResult(2, 200_000)
				time.Sleep(test.by + time.Second)
				proxy.wantPassed(t, test.index, test.by)
				proxy.mu.Lock()
				defer proxy.mu.Unlock()
				if proxy.logs < len(proxy.passed) || proxy.logs > 2 {
					t.Errorf("%d logs have passed with %d reports", proxy.logs, len(proxy.passed))
				}
			})
		})
	}
}

func TestBackgroundUpload_BeginsLaterIfANodeSeemsFrozen(t *testing.T) {
	for _, test := range []struct {
		poll   time.Duration
		drains bool
		tries  int
	}{{0, false, 3}, {lostRequest, false, 8}, {lostRequest, true, 3}} {
		synctest.Test(t, func(t *testing.T) {
			proxy := &slowProxy{large: func(int, uint64) (time.Duration, error) { return lostRequest, nil }}
			s := pollSlowly(t, proxy)
			if test.drains {
				stopping := make(chan struct{})
				close(stopping)
				s.shutdown.stopping = stopping
			}
			s.postResult(1, 200_000)
			poll := func(ctx context.Context, _ time.Duration) error {
				select {
				case <-time.After(test.poll):
				case <-ctx.Done():
				}
				return ctx.Err()
			}
			go func() { _ = s.client.Router().Poll(s.life, "http://proxy.invalid:1", false, poll) }()
			for s.check(func() bool { return s.slowLink.background == nil }) {
				time.Sleep(100 * time.Millisecond)
			}
			synctest.Wait()
			proxy.mu.Lock()
			defer proxy.mu.Unlock()
			if got := proxy.tries - 1; got != test.tries { // without the patient request
				t.Errorf("%d tries, want %+v", got, test)
			}
		})
	}
}

func TestBackgroundUpload_EndsTheRequestsOfARevokedAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &slowProxy{large: func(int, uint64) (time.Duration, error) { return 20 * time.Second, nil }}
		s := pollSlowly(t, proxy)
		s.postResult(1, 200_000)
		s.postResult(2, 200_000)
		time.Sleep(10 * time.Second)
		s.receive(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{{Fence: &apiv1.Fence{Index: 1}, Cause: "JOB_FAILED"}}})
		time.Sleep(time.Minute)
		proxy.wantPassed(t, 1, 10*time.Second) // as a release
		proxy.wantPassed(t, 2, 30*time.Second)
	})
}

func TestBackgroundUpload_HoldsUpAGoodbyeUntilAStreamTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &slowProxy{large: func(int, uint64) (time.Duration, error) { return lostRequest, nil }}
		polled := pollThrough(t, proxy)
		s := polled.session
		defer time.Sleep(time.Minute) // the timers of the requests must end
		defer s.end()
		welcome := &apiv1.Welcome{Session: 1, TtlMs: 15_000, Resumed: true}
		proxy.small = lostRequest
		s.handshake.welcome(&workLink{api: proxy, polling: true}, welcome, time.Now())
		s.postResult(1, 200_000)
		s.slowLink.startBackgroundUpload(s.sender.take(false))
		s.check(func() bool { s.shutdown.leaving = true; return true })
		if m := s.sender.take(true); m.Goodbye {
			t.Error("the goodbye overtakes the result")
		}
		s.handshake.welcome(&workLink{api: proxy}, welcome, time.Now())
		m := s.sender.take(false)
		if !m.GetGoodbye() || len(m.Reports) != 1 {
			t.Errorf("the stream begins with %.100v", m)
		}
	})
}

func TestBackgroundUpload_SkipsTheResultsOfRevokedAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &slowProxy{small: lostRequest}
		proxy.large = func(int, uint64) (time.Duration, error) { return lostRequest, nil }
		s := pollThrough(t, proxy).session
		defer time.Sleep(time.Minute) // the timers of the requests must end
		defer s.end()
		s.handshake.welcome(&workLink{api: proxy, polling: true}, &apiv1.Welcome{Session: 1, TtlMs: 15_000}, time.Now())
		revokes := new(apiv1.WorkResponse)
		for i, cause := range []string{"JOB_CANCELED", "JOB_CANCELED", "LEASE_LOST", "TIMEOUT"} {
			f := fence{index: uint64(i + 1)}
			s.postResult(f.index, 200_000)
			revokes.Revokes = append(revokes.Revokes, &apiv1.Revoke{Fence: f.proto(), Cause: cause})
		}
		s.slowLink.startBackgroundUpload(s.sender.take(false))
		s.receive(revokes)
		var released, queued []uint64
		for _, r := range s.sender.take(true).Reports {
			if r.GetRelease() && r.LeaseLost {
				released = append(released, r.Fence.Index)
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, part := range s.slowLink.background.queue {
			queued = append(queued, part.fence().index)
		}
		if !slices.Equal(released, []uint64{1, 2, 4}) || !slices.Equal(queued, []uint64{3}) {
			t.Errorf("released %v, and still queued %v", released, queued)
		}
	})
}

func TestShutdown_WarnsOfUnconfirmedResults(t *testing.T) {
	for needs, want := range map[time.Duration]bool{0: false, lostRequest: true} {
		synctest.Test(t, func(t *testing.T) {
			s := pollSlowly(t, &slowProxy{large: func(int, uint64) (time.Duration, error) { return needs, nil }})
			var log strings.Builder
			s.log = slog.New(slog.NewTextHandler(&log, nil))
			s.postResult(1, 200_000)
			s.postResult(2, 200_000)
			s.receive(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{{Fence: &apiv1.Fence{Index: 2}, Cause: "TIMEOUT"}}})
			d := &s.shutdown
			context.AfterFunc(s.life, func() { close(d.disconnected) })
			if err := d.drain(); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if strings.Contains(log.String(), `lengthen the drain timeout" results=1`) != want {
				t.Errorf("an upload needs %v, and the worker logs:\n%s", needs, &log)
			}
		})
	}
}

func TestPolling_StopsRepeatingTheResultOfARevokedAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := &slowProxy{large: func(int, uint64) (time.Duration, error) { return lostRequest, nil }}
		s := pollSlowly(t, proxy)
		s.postResult(1, 200_000)
		time.Sleep(time.Second)
		s.postResult(2, 10)
		s.receive(&apiv1.WorkResponse{Revokes: []*apiv1.Revoke{{Fence: &apiv1.Fence{Index: 1}, Cause: "JOB_FAILED"}}})
		time.Sleep(time.Minute)
		proxy.wantPassed(t, 1, 3*time.Second)
		proxy.wantPassed(t, 2, 3*time.Second)
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.reports.all)+len(s.slowLink.revokedReports) > 0 {
			t.Errorf("%d reports are left, and %d revoked ones", len(s.reports.all), len(s.slowLink.revokedReports))
		}
	})
}
