package conn

import (
	"context"
	"io"
	"net/http"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

type silenceKey struct{}

// OnSilence returns a context for a stream that stays open when its node seems to have stopped
// responding. notify is called instead, possibly several times, and must not block. A leader takes
// the end of a worker's stream for the end of its process, so a worker may not close one on
// suspicion.
func OnSilence(ctx context.Context, notify func()) context.Context {
	return context.WithValue(ctx, silenceKey{}, notify)
}

// silenceHandler returns the function of OnSilence, or nil.
func silenceHandler(ctx context.Context) func() {
	notify, _ := ctx.Value(silenceKey{}).(func())
	return notify
}

// A node sends a keep-alive message every second. It counts as silent after keepAliveChecks checks
// without one.
const (
	keepAliveCheck  = 250 * time.Millisecond
	keepAliveChecks = 14
)

// keepAlive is wire.KeepAlive for a stream with OnSilence. responded is told whether the response
// began within first.
func keepAlive(next func(*http.Request) (*http.Response, error), r *http.Request, first time.Duration, responded func(bool)) (*http.Response, error) {
	notify := silenceHandler(r.Context())
	r = r.Clone(r.Context())
	r.Header.Set(wire.KeepAliveHeader, "1")
	stop := lagtimeout.AfterFunc(first, func() {
		responded(false)
		notify()
	})
	res, err := next(r)
	if stop() && err == nil {
		responded(true)
	}
	if err != nil || res.Header.Get(wire.KeepAliveHeader) == "" {
		return res, err
	}
	body := &heardBody{ReadCloser: res.Body}
	res.Body = body
	go body.watch(r.Context(), notify)
	return res, nil
}

// heardBody is a response body that records when it delivers data.
type heardBody struct {
	io.ReadCloser
	heard atomic.Bool // data has arrived since the last check
}

func (b *heardBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.heard.Store(true)
	}
	return n, err
}

// watch calls notify whenever the body has been silent for too long, until ctx is done.
func (b *heardBody) watch(ctx context.Context, notify func()) {
	ticker := time.NewTicker(keepAliveCheck)
	defer ticker.Stop()
	for silences := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		runtime.Gosched() // in a starved process, a check then takes as long as a read
		silences++
		if b.heard.Swap(false) {
			silences = 0
		} else if silences%keepAliveChecks == 0 {
			notify()
		}
	}
}
