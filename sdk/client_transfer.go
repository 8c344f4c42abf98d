package sdk

import (
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// A client repeats a failing download, or the upload of a large input, until its context ends. Its
// other calls may work meanwhile, as behind a proxy that limits the size of requests, so nothing
// else would say why it makes no progress. A worker uploads its results itself, and shares only the
// limit on these warnings.

const transferWarnEvery = time.Minute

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
	if time.Since(began) < conn.TransferWarnAfter || !c.transferWarnings.isDue() {
		return
	}
	c.log.Warn("the "+transfer+" of a large value keeps failing, and is retried", "error", err)
}
