package s3

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

func TestStore_OutlastsAnOutage(t *testing.T) {
	const failures = 3 * defaultAttempts
	isDownload := func(r *http.Request) bool { return r.Method == http.MethodGet && !r.URL.Query().Has("list-type") }
	for name, fault := range map[string]func(http.ResponseWriter, *http.Request) bool{
		"throttling":     func(w http.ResponseWriter, _ *http.Request) bool { return refuse(w, 503, "SlowDown") },
		"a server error": func(w http.ResponseWriter, _ *http.Request) bool { return refuse(w, 500, "InternalError") },
		"a restart": func(w http.ResponseWriter, _ *http.Request) bool {
			conn, _, _ := w.(http.Hijacker).Hijack()
			return conn.Close() == nil
		},
		"downloads that break at once": func(w http.ResponseWriter, r *http.Request) bool {
			if isDownload(r) {
				w.Header().Set("Content-Length", "4")
			}
			return isDownload(r)
		},
		"a throttled key of a batch": func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Has("delete") {
				fmt.Fprint(w, "<DeleteResult><Error><Key>a</Key><Code>SlowDown</Code></Error></DeleteResult>")
			}
			return r.URL.Query().Has("delete")
		},
	} {
		var left atomic.Int32
		s, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
			return left.Load() > 0 && fault(w, r) && left.Add(-1) >= 0
		})
		s.pause = 100 * time.Microsecond
		must(t, put(t, s, "dir/a", []byte("text")))
		left.Store(failures)
		content, err := get(t, s, "dir/a", "")
		err = errors.Join(err, s.Remove(t.Context(), "dir/"))
		if err != nil || string(content) != "text" || len(f.objects) > 0 || left.Load() > 0 {
			t.Errorf("%s: read %q, with %d objects and %d failures left: %v",
				name, content, len(f.objects), left.Load(), err)
		}
	}
}

func TestStore_DoesNotWaitForWhatItsUserMustFix(t *testing.T) {
	for name, c := range map[string]struct {
		status   int
		code     string
		variable string
		failFast bool
		want     int32
	}{
		"explicit attempts": {status: 503, code: "SlowDown", variable: "3", want: 3},
		"a backup":          {status: 503, code: "SlowDown", failFast: true, want: defaultAttempts},
		"an expired token":  {status: 400, code: "ExpiredToken", want: defaultAttempts},
		"a full store":      {status: 507, code: "InsufficientStorage", want: defaultAttempts},
		"a wrong clock":     {status: 403, code: "RequestTimeTooSkewed", want: defaultAttempts},
	} {
		t.Setenv("AWS_MAX_ATTEMPTS", c.variable)
		var requests atomic.Int32
		s, _ := behind(t, func(_ *fake, w http.ResponseWriter, _ *http.Request) bool {
			return requests.Add(1) < 50 && refuse(w, c.status, c.code)
		})
		if c.failFast {
			s.FailFast()
		}
		if err := put(t, s, "a", nil); err == nil || requests.Load() != c.want {
			t.Errorf("%s: %d requests, want %d: %v", name, requests.Load(), c.want, err)
		}
	}
}

func TestStore_DoesNotWaitForAnEndpointThatHasNeverAnswered(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) < 50 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	if err := put(t, connect(t, server.URL), "a", nil); err == nil || requests.Load() != defaultAttempts {
		t.Errorf("%d requests: %v", requests.Load(), err)
	}
}

// simulated returns the store of a process of its own, with the real pauses. Its requests are
// functions, so that a test can run in virtual time.
func simulated() *store {
	s := &store{session: new(session), traffic: new(traffic), bucket: "bucket", pause: firstPause, maxWait: maxWait}
	s.session.client.Store(&client{attempts: defaultAttempts})
	s.session.reached.Store(true)
	return s
}

// ask makes a request that takes 20 ms, and is throttled unless admit agrees.
func ask(ctx context.Context, s *store, admit func() bool) error {
	return s.do(ctx, "read", "key", func(*s3.Client, option) error {
		time.Sleep(20 * time.Millisecond)
		if admit() {
			return nil
		}
		return &requestError{err: errors.New("SlowDown"), status: http.StatusServiceUnavailable, temporary: true}
	})
}

// captureLog collects what is logged outside tasks, in a file, because workers may log while the
// test reads. take empties the log.
func captureLog(t *testing.T) (take func() string) {
	path := filepath.Join(t.TempDir(), "log")
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(t, err)
	previous := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(file, nil)))
	t.Cleanup(func() {
		slog.SetDefault(previous)
		_ = file.Close()
	})
	return func() string {
		text, err := os.ReadFile(path)
		must(t, err)
		must(t, file.Truncate(0))
		return string(text)
	}
}

func TestWait_EndsAfterFiveMinutesOrWithItsContext(t *testing.T) {
	takeLog := captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		never := func() bool { return false }
		began := time.Now()
		err := ask(t.Context(), simulated(), never)
		if waited := time.Since(began); err == nil || waited < 5*time.Minute || waited > 5*time.Minute+10*time.Second {
			t.Errorf("gave up after %v: %v", waited, err)
		}
		if lines := strings.Count(takeLog(), mapreduce.StoreWait); lines < 5 || lines > 11 {
			t.Errorf("the wait has %d lines in the log", lines)
		}

		// Most of these requests are queued at the gate when the context ends.
		s := simulated()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began = time.Now()
		var requests sync.WaitGroup
		for range 500 {
			requests.Go(func() {
				err := ask(ctx, s, never)
				if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > time.Minute+time.Second {
					t.Errorf("ended after %v: %v", time.Since(began), err)
				}
			})
		}
		requests.Wait()
		time.Sleep(maxHold)
		if g := &s.traffic.gate; g.active != 0 || len(g.queue) != 0 {
			t.Errorf("the gate still has %d active and %d queued requests", g.active, len(g.queue))
		}
	})
}

func TestWait_EndsAChangeThatIsNoLongerAllowed(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		isOutage := func() bool { return time.Since(began) < 2*time.Minute }
		ctx := blobs.WithRecheck(t.Context(), func(context.Context) (bool, error) {
			if isOutage() {
				return false, errors.New("the cluster is out of reach too")
			}
			return false, nil
		})
		err := simulated().do(ctx, "write", "key", func(*s3.Client, option) error {
			if isOutage() {
				return errors.New("network is unreachable")
			}
			return nil
		})
		if err == nil || !strings.Contains(err.Error(), errOutdated.Error()) {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// tokenBucket admits a number of requests a second, and at most a second's worth at once.
type tokenBucket struct {
	rate float64

	mu     sync.Mutex
	tokens float64
	last   time.Time
}

func (b *tokenBucket) admit() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens = min(b.rate, b.tokens+time.Since(b.last).Seconds()*b.rate)
	b.last = time.Now()
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

// shuffle reads as reducers do: in groups of 256, each of which must be complete before the next.
// It returns the time and the number of requests.
func shuffle(t *testing.T, processes, reducers, groups int, admit func() bool) (time.Duration, int) {
	var requests atomic.Int64
	counted := func() bool {
		requests.Add(1)
		return admit()
	}
	began := time.Now()
	var all sync.WaitGroup
	for range processes {
		s := simulated()
		for range reducers {
			all.Go(func() {
				for range groups {
					read := func(int) error { return ask(t.Context(), s, counted) }
					if err := blobs.Concurrently(256, read); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	all.Wait()
	took := time.Since(began)
	time.Sleep(maxHold)
	return took, int(requests.Load())
}

func TestGate_UsesTheRateOfAStoreWithFewRejectedRequests(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		const rate, groups = 129, 16
		for _, c := range []struct{ processes, reducers int }{{1, 1}, {1, 6}, {3, 2}, {6, 1}} {
			reads := c.processes * c.reducers * groups * 256
			took, requests := shuffle(t, c.processes, c.reducers, groups, (&tokenBucket{rate: rate}).admit)
			slowdown, excess := took.Seconds()*rate/float64(reads), float64(requests)/float64(reads)
			t.Logf("%+v: %.2f times the least time, and %.2f requests for each read", c, slowdown, excess)
			if slowdown > 1.2 || excess > 1.75 {
				t.Fail()
			}
		}
	})
}

func TestGate_StaysOpenIfRejectionsDoNotDependOnTheLoad(t *testing.T) {
	takeLog := captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := simulated()
		must(t, blobs.Concurrently(5000, func(int) error {
			return ask(t.Context(), s, func() bool { return rand.N(5) > 0 })
		}))
		time.Sleep(maxHold)
		if s.traffic.gate.isNarrow() {
			t.Errorf("the limit is lowered by %v; the log has %s", s.traffic.gate.lowered, takeLog())
		}
	})
}

func TestGate_IsNotBlockedByStalledRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &gate{lowered: openGate - minRequests}
		began := time.Now()
		for range minRequests + 1 {
			_, err := g.enter(t.Context())
			must(t, err)
		}
		if waited := time.Since(began); waited != maxHold {
			t.Errorf("a request beyond the limit waited for %v", waited)
		}
		time.Sleep(maxHold)
	})
}
