package s3

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	blobs "github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// A reducer makes thousands of requests, and one that gives up discards all that the task has read.
// So a request outlasts a restart of the store, or the minutes that S3 needs to scale a prefix.

const (
	// maxWait is how long a request is repeated after its first failure.
	maxWait    = 5 * time.Minute
	firstPause = 200 * time.Millisecond
	// maxPause limits the pause between a fixed number of attempts.
	maxPause = 20 * time.Second
	// maxPauseFactor limits the pause of a request that waits, as a multiple of its first pause. It
	// is low, so that work resumes within seconds of the store.
	maxPauseFactor = 25
	// cleanupPauseFactor is the same for the cleanup of a released task that cannot reach the store.
	cleanupPauseFactor = 3
	// quickRetries is how often a throttled request is repeated before its pauses grow. The gate
	// already slows the process down, and one unlucky request would hold up its whole task.
	quickRetries = 5
	// A wait is logged once it has lasted for quietWait, and then every logInterval.
	quietWait   = 3 * time.Second
	logInterval = 30 * time.Second
)

// FailFast limits each request to a fixed number of attempts. Backups call it before they use the
// store, because they must report an outage at once, and have their own retries.
func (s *store) FailFast() { s.maxWait = 0 }

// waits reports whether the store's requests are limited by time, and not only by their attempts.
func (s *store) waits() bool { return s.maxWait > 0 && !s.session.client.Load().explicitAttempts }

// retries tracks the temporary failures of one request.
type retries struct {
	store    *store
	first    time.Time // of the first failure
	failures int
	// counted is the number of failures that were not waited out.
	counted int
}

// pause sleeps until the request's next attempt or the end of ctx. It returns false at once if the
// request should give up.
func (r *retries) pause(ctx context.Context, failed *requestError) bool {
	s := r.store
	if r.failures == 0 {
		r.first = time.Now()
	}
	r.failures++
	attempts := s.session.client.Load().attempts
	// An endpoint that has never answered is most likely a wrong address.
	if !s.waits() || failed.needsAction || !s.session.reached.Load() {
		r.counted++
		if r.counted >= attempts {
			return false
		}
		sleep(ctx, jittered(doubled(s.pause, r.counted-1, maxPause)), nil)
		return true
	}
	waited := time.Since(r.first)
	if waited >= s.maxWait && r.failures >= attempts {
		return false
	}
	if waited >= quietWait || (failed.throttled() && s.traffic.gate.isNarrow()) {
		s.traffic.log.note(ctx, s.bucket, failed)
	}
	doublings := r.failures - 1
	if failed.throttled() {
		doublings -= quickRetries
	}
	pause := doubled(s.pause, doublings, maxPauseFactor*s.pause)
	// The cleanup of a released task has only a few minutes to abort its uploads.
	// The end of the outage wakes it, but only if another request of this process finds that out.
	if blobs.IsCleanup(ctx) && failed.unreachable() {
		pause = min(pause, cleanupPauseFactor*s.pause)
	}
	pause = jittered(pause)
	if release := s.releaseOf(ctx); release != nil && failed.unreachable() {
		unanswered, left := s.noteFailure(r.first)
		if left <= 0 {
			release.Trigger(fmt.Errorf("cannot reach s3://%s: %w", s.bucket, failed), unanswered)
			return false
		}
		pause = min(pause, max(left, s.pause)) // after the jitter, which would delay the release
	}
	sleep(ctx, pause, s.traffic.outage.end())
	return true
}

// doubled doubles a pause n times, up to a limit.
func doubled(pause time.Duration, n int, limit time.Duration) time.Duration {
	for ; n > 0 && pause < limit; n-- {
		pause *= 2
	}
	return min(pause, limit)
}

// jittered varies a pause at random, so that requests which failed together do not return together.
func jittered(pause time.Duration) time.Duration { return pause/2 + rand.N(pause) }

// sleep ends early if wake, which may be nil, is closed.
func sleep(ctx context.Context, pause time.Duration, wake <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(pause):
	}
}

// waitLog logs that requests wait for a bucket. Hundreds may wait at once, so it writes one line
// for each job in a logInterval.
type waitLog struct {
	mu     sync.Mutex
	logged map[string]time.Time // by job, which is "" outside a task
}

func (l *waitLog) note(ctx context.Context, bucket string, failed *requestError) {
	inTask := worker.InTask(ctx)
	job := ""
	if inTask {
		job = sdk.Info(ctx).Job
	}
	if !l.isDue(job) {
		return
	}
	log := slog.Default()
	if inTask {
		log = sdk.Log(ctx)
	}
	log.Warn(mapreduce.StoreWait, "bucket", bucket, "error", failed.Error())
}

func (l *waitLog) isDue(job string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.logged[job]) < logInterval {
		return false
	}
	if l.logged == nil {
		l.logged = map[string]time.Time{}
	}
	maps.DeleteFunc(l.logged, func(_ string, at time.Time) bool { return time.Since(at) >= logInterval })
	l.logged[job] = time.Now()
	return true
}
