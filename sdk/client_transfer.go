package sdk

import (
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// A worker repeats the transfer of a large input or result for as long as it holds the task, but
// gives back a task whose input is rejected. Its stream may be healthy meanwhile, as behind a proxy
// that limits the size of requests, so nothing else would say why the task makes no progress.

const (
	transferWarnAfter = 5 * time.Second // outlasts a failover
	transferWarnEvery = time.Minute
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
	c.log.Warn("the "+transfer+" of a large value keeps failing, and is retried", "error", err)
}
