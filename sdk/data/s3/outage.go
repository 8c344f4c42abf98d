package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
)

// A worker that has lost its route to a bucket would hold each of its tasks for maxWait, beside
// idle workers. So it releases the tasks that allow it (blobs.Release). That discards their work,
// so one bad connection is no reason: the whole process must have had no answer from the bucket.
//
// A firewall that drops packets causes no error for a minute, and looks like one slow request. So a
// stalled transfer sends a second request, whose answer tells the two apart.

const (
	// releaseAfter is how long a bucket must be unreachable before a task is released.
	releaseAfter = 20 * time.Second
	// briefWait is how long a request waits once that is known. A job has a dozen steps, and each
	// may be placed on this worker first.
	briefWait = 2 * time.Second
	// outageMemory is how long an outage is assumed to last after its latest failure.
	outageMemory = time.Minute
)

// unreachable reports whether an attempt has failed on its way to the store. Throttling, and any
// other error of the store itself, would be the same on every worker.
func (e *requestError) unreachable() bool {
	if !e.temporary || e.needsAction {
		return false
	}
	_, unsent := errors.AsType[*smithyhttp.RequestSendError](e.err)
	return isGatewayError(e.status) || (e.status == 0 && unsent)
}

func isGatewayError(status int) bool {
	return status == http.StatusBadGateway || status == http.StatusGatewayTimeout
}

// outage tracks whether this process can reach a bucket.
type outage struct {
	mu       sync.Mutex
	answered time.Time // of the latest response or downloaded bytes
	began    time.Time // zero if nothing has failed since then
	failed   time.Time // of the latest failure
	ended    chan struct{}
	probing  bool
}

// noteAnswer ends the outage, if there is one.
func (o *outage) noteAnswer() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answered = time.Now()
	o.began = time.Time{}
	if o.ended != nil {
		close(o.ended)
		o.ended = nil
	}
}

// noteFailure records that a request has had no answer since the given time. It returns how long
// that request has waited during the outage, and how much longer it should.
func (o *outage) noteFailure(since time.Time) (waited, left time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	since = later(since, o.answered)
	if o.began.IsZero() || time.Since(o.failed) > outageMemory {
		o.began = since
	}
	o.failed = time.Now()
	if o.ended == nil && time.Since(o.began) >= releaseAfter {
		o.ended = make(chan struct{})
	}
	waited = time.Since(since)
	return waited, max(releaseAfter-time.Since(o.began), briefWait-waited)
}

// known returns the start and the latest failure of an outage that is long enough to release tasks.
func (o *outage) known() (began, failed time.Time, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.began, o.failed, o.isKnown()
}

// isKnown is for callers that hold o.mu.
func (o *outage) isKnown() bool { return o.ended != nil && time.Since(o.failed) <= outageMemory }

// adopt assumes that the outage of another bucket also affects this one, unless it has answered
// since. A job often has two buckets, and a broken route would cost releaseAfter for each.
func (o *outage) adopt(other *outage) {
	began, failed, ok := other.known()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !ok || o.isKnown() || o.answered.After(began) {
		return
	}
	o.began = began
	o.failed = failed
	if o.ended == nil {
		o.ended = make(chan struct{})
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// end returns a channel that is closed when the bucket answers again. It is nil unless the outage
// is long enough to release tasks.
func (o *outage) end() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ended
}

// stallTimeout returns how long a transfer may stall before a probe, and then for the probe's
// answer.
func (o *outage) stallTimeout() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isKnown() {
		return briefWait / 2
	}
	return releaseAfter / 2
}

func (o *outage) hasAnsweredSince(t time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.answered.After(t)
}

// startProbe calls probe in the background, unless an earlier one is still running.
func (o *outage) startProbe(probe func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.probing {
		return
	}
	o.probing = true
	go func() {
		probe()
		o.mu.Lock()
		defer o.mu.Unlock()
		o.probing = false
	}()
}

// probe sends a request whose answer the guard notes. A rejection will do, so it needs no
// permission. It outlives the task, so that even a slow answer ends the outage.
func (s *store) probe() {
	ctx, cancel := context.WithTimeout(context.Background(), releaseAfter/2)
	defer cancel()
	c := s.session.client.Load()
	_, _ = c.api.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &s.bucket}, s.options(c, s.region(c)))
}

// releaseOf returns the Release of a request's task, or nil if the request must not use it.
func (s *store) releaseOf(ctx context.Context) *blobs.Release {
	if !s.waits() || !s.session.reached.Load() {
		return nil
	}
	return blobs.ReleaseOf(ctx)
}

// noteFailure is outage.noteFailure, and lets the session's other buckets learn of the outage.
func (s *store) noteFailure(since time.Time) (waited, left time.Duration) {
	waited, left = s.traffic.outage.noteFailure(since)
	if left <= 0 {
		s.session.outage.Store(&s.traffic.outage)
	}
	return waited, left
}

// silenceWatch releases the task of a stalled transfer if the bucket does not answer a probe
// either. A nil silenceWatch does nothing.
type silenceWatch struct {
	store   *store
	release *blobs.Release

	mu      sync.Mutex
	timer   *time.Timer
	stalled time.Time // since when the transfer has waited; zero if it does not
	probed  time.Time // zero if this stall has not caused a probe
}

func (s *store) watchSilence(ctx context.Context) *silenceWatch {
	release := s.releaseOf(ctx)
	if release == nil {
		return nil
	}
	if other := s.session.outage.Load(); other != nil {
		s.traffic.outage.adopt(other)
	}
	return &silenceWatch{store: s, release: release}
}

// start says that the transfer waits from now on.
func (w *silenceWatch) start() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalled = time.Now()
	w.probed = time.Time{}
	if stallTimeout := w.store.traffic.outage.stallTimeout(); w.timer == nil {
		w.timer = time.AfterFunc(stallTimeout, w.check)
	} else {
		w.timer.Reset(stallTimeout)
	}
}

// progress restarts the wait, if there is one. The transport may still read a request's body after
// the response has arrived.
func (w *silenceWatch) progress() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stalled.IsZero() {
		w.stalled = time.Now()
		w.probed = time.Time{}
		w.timer.Reset(w.store.traffic.outage.stallTimeout())
	}
}

func (w *silenceWatch) stop() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalled = time.Time{}
	w.timer.Stop()
}

func (w *silenceWatch) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stalled.IsZero() {
		return
	}
	s := w.store
	o := &s.traffic.outage
	if !w.probed.IsZero() && !o.hasAnsweredSince(w.probed) {
		if waited, left := s.noteFailure(w.stalled); left <= 0 {
			w.release.Trigger(fmt.Errorf("s3://%s has not answered for %v", s.bucket, waited.Round(time.Second)), waited)
			return
		}
	}
	w.probed = time.Now()
	o.startProbe(s.probe)
	w.timer.Reset(o.stallTimeout())
}
