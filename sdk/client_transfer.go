package sdk

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// A worker repeats the transfer of a large input or result for as long as it holds the task, but
// gives back a task whose input is rejected. Its stream may be healthy meanwhile, as behind a proxy
// that limits the size of requests, so nothing else would say why the task makes no progress.

const (
	transferWarnAfter = 5 * time.Second // outlasts a failover
	transferWarnEvery = time.Minute
	rejectionPause    = 2 * time.Second
	largeReport       = 32 << 10 // a smaller one passes any link on which the worker can connect
)

var (
	downloadCall = callOptions{transfer: "download"}
	uploadCall   = callOptions{transfer: "upload", timeout: conn.TryTimeout}
)

// transferWarnings limits a client's warnings about transfers, of which many fail at once.
type transferWarnings struct {
	mu   sync.Mutex
	last time.Time
}

func (w *transferWarnings) isDue() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.last) < transferWarnEvery {
		return false
	}
	w.last = time.Now()
	return true
}

// noteRetriedTransfer warns about a transfer that has been failing since began, if that is long ago.
func (c *Client) noteRetriedTransfer(transfer string, began time.Time, err error) {
	if time.Since(began) < transferWarnAfter || !c.transferWarnings.isDue() {
		return
	}
	warning := "the " + transfer + " of a large value keeps failing, and is retried"
	if transfer == uploadCall.transfer { // too many at once make each other time out
		warning += "; on a slow link, upload fewer at once (in a worker, lower the concurrency)"
	}
	c.log.Warn(warning, "error", err)
}

// noteResentReports is called for each new link. A large report that outlives one link after another
// cannot pass, although the leader is within reach. Precondition: mu is held.
func (s *session) noteResentReports() {
	earlier := s.resentSince
	s.resentSince = map[fence]time.Time{}
	for f, r := range s.reports {
		isSetAside := s.oversized[f].report == r // that has its own warning
		if r.SizeVT() < largeReport || isSetAside {
			continue
		}
		s.resentSince[f] = cmp.Or(earlier[f], time.Now())
		s.worker.client.noteRetriedTransfer(uploadCall.transfer, s.resentSince[f], wire.ErrSilent)
	}
}

// noteAbandonedTransfer warns about a task that the worker gives back, since the cluster counts no
// failure for it.
func (a *attempt) noteAbandonedTransfer(err error) {
	if !a.interrupted() && a.session.worker.client.transferWarnings.isDue() {
		a.session.log.Warn("a large input or result cannot be transferred, so its task will run again",
			"job", a.msg.Job, "task", a.msg.Kind, "error", err)
	}
}

// pauseAfterRejection spaces the tries of a transfer that is rejected at once, as by a proxy without a
// route for it. It returns false if ctx ends first.
func pauseAfterRejection(ctx context.Context) bool {
	select {
	case <-time.After(rejectionPause):
		return true
	case <-ctx.Done():
		return false
	}
}
