package s3

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// route stands for the network and the store, so that a test can run in virtual time.
type route func(*http.Request) (*http.Response, error)

func (r route) Do(request *http.Request) (*http.Response, error) { return r(request) }

func (r route) store() *store {
	s := simulated()
	s.stall = time.Minute
	api := s3.New(s3.Options{BaseEndpoint: aws.String("http://127.0.0.1"), Retryer: aws.NopRetryer{}})
	s.session.client.Store(&client{api: api, http: r, region: "us-east-1", attempts: defaultAttempts})
	return s
}

func answers(status int) route {
	return func(*http.Request) (*http.Response, error) {
		body := io.NopCloser(strings.NewReader(""))
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: body}, nil
	}
}

func refusesConnections(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func dropsPackets(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

type silentBody struct{ ctx context.Context }

func (b silentBody) Read([]byte) (int, error) {
	<-b.ctx.Done()
	return 0, b.ctx.Err()
}

// releasedAfter reads an object in a task of its own. It returns the wait that the task reports, in
// whole multiples of briefWait, or 0 if the task is not released within four minutes.
func releasedAfter(t *testing.T, s *store) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	ctx, stop := blobs.WithRelease(ctx)
	defer stop()
	if body, err := s.Read(ctx, "a", 0, -1); err == nil {
		_, _ = io.Copy(io.Discard, body)
		must(t, body.Close())
	}
	if released, ok := errors.AsType[*worker.UnreachableError](blobs.ReleaseOf(ctx).Err()); ok {
		return released.Waited.Truncate(briefWait)
	}
	return 0
}

func TestOutage_ReleasesATaskOnlyIfTheBucketIsUnreachable(t *testing.T) {
	captureLog(t)
	opened := false
	for _, c := range []struct {
		name  string
		route route
		want  time.Duration
	}{
		{name: "refused connections", route: refusesConnections, want: releaseAfter},
		{name: "dropped packets", route: dropsPackets, want: releaseAfter},
		{name: "502", route: answers(502), want: releaseAfter},
		{name: "504", route: answers(504), want: releaseAfter},
		{name: "429", route: answers(429)},
		{name: "500", route: answers(500)},
		{name: "503", route: answers(503)},
		{name: "only this request stalls", route: func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodHead {
				return answers(403)(r)
			}
			return dropsPackets(r)
		}},
		{name: "it breaks in a download", want: releaseAfter, route: func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodHead || opened {
				return refusesConnections(r)
			}
			opened = true
			response, err := answers(200)(r)
			response.Body = io.NopCloser(silentBody{r.Context()})
			return response, err
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := releasedAfter(t, c.route.store()); got != c.want {
				t.Errorf("%s: got a release after %v, want %v", c.name, got, c.want)
			}
			time.Sleep(releaseAfter) // until the last probe has ended
		})
	}
}

func TestOutage_OnceKnownReleasesQuickly(t *testing.T) {
	captureLog(t)
	for name, broken := range map[string]route{"refused": refusesConnections, "dropped": dropsPackets} {
		synctest.Test(t, func(t *testing.T) {
			s := broken.store()
			check := func(when string, want time.Duration) {
				if got := releasedAfter(t, s); got != want {
					t.Errorf("%s, %s: got a release after %v, want %v", name, when, got, want)
				}
			}
			check("at first", releaseAfter)
			check("in the outage", briefWait)
			time.Sleep(outageMemory + time.Second)
			check("a minute later", releaseAfter)
			s.traffic.outage.noteAnswer()
			check("after an answer", releaseAfter)
			time.Sleep(releaseAfter)
		})
	}
}

func TestOutage_AlsoAppliesToABucketThatHasNotAnsweredSince(t *testing.T) {
	captureLog(t)
	for answered, want := range map[bool]time.Duration{false: briefWait, true: releaseAfter} {
		synctest.Test(t, func(t *testing.T) {
			s := route(refusesConnections).store()
			releasedAfter(t, s)
			other := *s
			other.traffic = new(traffic)
			if answered {
				other.traffic.outage.noteAnswer()
			}
			if got := releasedAfter(t, &other); got != want {
				t.Errorf("answered %v: got a release after %v, want %v", answered, got, want)
			}
		})
	}
}

func TestOutage_NoReleaseBesideRequestsThatWork(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := route(func(r *http.Request) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/a") {
				return refusesConnections(r)
			}
			return answers(200)(r)
		}).store()
		done := make(chan time.Duration, 1)
		go func() { done <- releasedAfter(t, s) }()
		for len(done) == 0 {
			time.Sleep(15 * time.Second)
			body, err := s.Read(t.Context(), "b", 0, -1)
			must(t, err)
			must(t, body.Close())
		}
		if got := <-done; got != 0 {
			t.Errorf("got a release after %v, want none", got)
		}
	})
}

func TestOutage_OtherRequestsWaitForFiveMinutes(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		s := route(refusesConnections).store()
		releasedAfter(t, s)
		began := time.Now()
		_, err := s.Read(t.Context(), "a", 0, -1)
		if got := time.Since(began); err == nil || got < maxWait {
			t.Errorf("got %v after %v, want an error after %v", err, got, maxWait)
		}
	})
}

func TestOutage_AReleasedWriterAbortsItsUploadLater(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		aborted := make(chan struct{}, 1)
		s := route(func(r *http.Request) (*http.Response, error) {
			if time.Since(began) < 4*time.Minute || r.Method != http.MethodDelete {
				return refusesConnections(r)
			}
			aborted <- struct{}{}
			return answers(204)(r)
		}).store()
		ctx, stop := blobs.WithRelease(t.Context())
		defer stop()
		w := &writer{ctx: ctx, store: s, key: "a", upload: aws.String("id")}
		for range 2 { // the second time, the task has been released
			if err := w.Commit(true); err == nil {
				t.Error("the commit has succeeded")
			}
		}
		w.Abort()
		time.Sleep(maxWait)
		if len(aborted) != 1 {
			t.Errorf("got %d aborts, want 1", len(aborted))
		}
	})
}

// The next export must not find the uploads of a released task, even if nothing else on its worker
// uses the bucket and so ends the outage.
func TestOutage_CleanupFollowsTheBucketClosely(t *testing.T) {
	captureLog(t)
	synctest.Test(t, func(t *testing.T) {
		const cleanups = 10 // their pauses are random
		back := time.Now().Add(time.Minute)
		s := route(func(r *http.Request) (*http.Response, error) {
			if time.Now().Before(back) {
				return refusesConnections(r)
			}
			return answers(204)(r)
		})
		ctx, stop := blobs.WithRelease(t.Context())
		defer stop()
		blobs.ReleaseOf(ctx).Trigger(syscall.ECONNREFUSED, releaseAfter)
		delays := make(chan time.Duration, cleanups)
		for range cleanups {
			blobs.CleanUpIfReleased(ctx, func(ctx context.Context) {
				_ = s.store().Remove(ctx, "intent") // giving up shows as a negative delay
				delays <- time.Since(back)
			})
		}
		for range cleanups {
			if got := <-delays; got < 0 || got > time.Second {
				t.Errorf("got a cleanup %v after the outage, want it within a second", got)
			}
		}
	})
}
