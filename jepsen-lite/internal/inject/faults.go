//go:build chaos

package inject

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
)

func init() { faultclient.Built = true }

// Faults are the faults of one node. Its methods are safe for concurrent use.
type Faults struct {
	mu     sync.Mutex
	order  faultclient.Order
	since  time.Time     // when order was set
	lifted chan struct{} // closed when order is replaced

	slowed, hung, failed, refused, misread, dropped atomic.Int64
}

// New returns the faults of a node, with an initial order.
func New(first faultclient.Order) *Faults {
	return &Faults{order: first, since: time.Now(), lifted: make(chan struct{})}
}

// Install wraps the dependencies in c with the faults. c.APIAddress must be set. ownLogs opens a
// write-ahead log on a given file system. If it is nil, Install wraps c.OpenLogs instead.
func (f *Faults) Install(c *cluster.Config, ownLogs func(vfs.FS) func(dir string) (cluster.LogStores, error)) error {
	listener, err := net.Listen("tcp", c.APIAddress)
	if err != nil {
		return err
	}
	c.APIListener = f.Listener(listener)
	c.FS = f.FS(c.FS)
	if ownLogs != nil {
		c.OpenLogs = f.Votes(ownLogs(f.LogFS()))
	} else {
		c.OpenLogs = f.Logs(c.OpenLogs)
	}
	c.Now = f.Clock(c.Now)
	if o, _, _ := f.current(); o.PlantPanics {
		c.AfterOperation = plantedPanic
	}
	return nil
}

// Give replaces the order.
func (f *Faults) Give(o faultclient.Order) {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.lifted)
	f.order = o
	f.since = time.Now()
	f.lifted = make(chan struct{})
}

func (f *Faults) current() (o faultclient.Order, since time.Time, lifted <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.order, f.since, f.lifted
}

// Effects returns the number of operations that faults have affected so far.
func (f *Faults) Effects() faultclient.Effects {
	return faultclient.Effects{
		Slowed: f.slowed.Load(), Hung: f.hung.Load(), Failed: f.failed.Load(),
		Refused: f.refused.Load(), Misread: f.misread.Load(), Dropped: f.dropped.Load(),
	}
}

// Serve accepts orders over HTTP at a local address until ctx is done.
func (f *Faults) Serve(ctx context.Context, address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(f.handle), ReadHeaderTimeout: 5 * time.Second}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (f *Faults) handle(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != faultclient.Path {
		http.NotFound(w, r)
		return
	}
	if r.Method == http.MethodPost {
		var o faultclient.Order
		if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if o.SleptFile != "" {
			if err := standStill(o.SleptFile); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
				return
			}
		}
		f.Give(o)
	}
	_ = json.NewEncoder(w).Encode(f.Effects())
}
