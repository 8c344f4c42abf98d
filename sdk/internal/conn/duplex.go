package conn

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/lagtimeout"
)

// Each bidirectional stream has its own HTTP/1.1 connection. Its two directions are then
// independent, and frames are not passed between goroutines as they are in HTTP/2
// (docs/decisions/streams-and-prefetch.md). The code below replaces HTTP/2's pings, which
// detect an unresponsive node.

const (
	busyCheck      = 200 * time.Millisecond // interval between checks of a recently active stream
	pingProbeAfter = 100 * time.Millisecond // after this, a ping probes for another leader
	idlePing       = 2 * time.Second        // interval between pings on an idle stream
	pingTimeout    = 3 * time.Second        // after this, the node counts as unresponsive
	keepAliveEvery = time.Second            // interval between a node's keep-alive messages
)

// messageHead is the size of a message's flags and length, which is all of a keep-alive message
// (https://connectrpc.com/docs/protocol#streaming-request).
const messageHead = 5

// duplex opens a bidirectional stream. watched enables pings, for streams that may be idle for
// long. The response headers may not arrive until the node's first message.
func (t *transport) duplex(r *http.Request, by *http.Transport, watched bool) (*http.Response, error) {
	ctx, hangUp := context.WithCancelCause(r.Context())
	s := &duplexBody{ctx: ctx, hangUp: hangUp, keptAlive: r.Header.Get(wire.KeepAliveHeader) != ""}
	// the transport waits for the body, and the caller for the transport
	context.AfterFunc(ctx, func() { _ = r.Body.Close() })
	if watched {
		go s.watch(t.stability, func(ctx context.Context) error { return t.ping(ctx, r) })
	}
	own := r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if conn, ok := ownConnOf(got.Conn); ok {
			conn.request.Store(&r.Body)
		}
	}}))
	own.Body = &messages{ReadCloser: r.Body}
	res, err := by.RoundTrip(own)
	if err != nil {
		err = s.reason(err)
		hangUp(nil)
		return nil, err
	}
	res.ProtoMajor = 2 // Connect rejects bidirectional streams over HTTP/1.1
	s.ReadCloser, res.Body = res.Body, s
	return res, nil
}

// ping checks that the node of r is alive. Any response counts.
func (t *transport) ping(ctx context.Context, r *http.Request) error {
	ctx, cancel := lagtimeout.Context(ctx, pingTimeout)
	defer cancel()
	base, _, _ := strings.Cut(r.URL.String(), "/"+apiv1connect.FanfoldName+"/")
	defer t.route.probeLeader(ctx, base, pingProbeAfter, cancel)()
	ask, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/livez", nil)
	if err != nil {
		return err
	}
	res, err := t.streams.RoundTrip(ask)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, res.Body)
	return errors.Join(err, res.Body.Close())
}

// duplexBody is the response body of a bidirectional stream.
type duplexBody struct {
	io.ReadCloser
	ctx       context.Context // of the stream
	hangUp    context.CancelCauseFunc
	keptAlive bool        // the client has asked for keep-alive messages
	heard     atomic.Bool // data has arrived since the last check
	busy      atomic.Bool // that data was more than keep-alive messages
}

func (s *duplexBody) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if n > messageHead { // Connect reads the head of each message by itself
		s.busy.Store(true)
	}
	if n > 0 {
		s.heard.Store(true)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		err = s.reason(err)
	}
	return n, err
}

func (s *duplexBody) Close() error {
	s.hangUp(nil)
	return s.ReadCloser.Close()
}

// reason replaces err with wire.ErrSilent if watch ended the stream.
func (s *duplexBody) reason(err error) error {
	if errors.Is(context.Cause(s.ctx), wire.ErrSilent) {
		return wire.ErrSilent
	}
	return err
}

// watch ends the stream, or calls its OnSilence, if its node stops responding; otherwise a network
// partition would hold it open for the minutes that TCP takes to give up. A stream that was active
// is pinged as soon as it falls silent. An idle one, of which there may be thousands, is pinged
// only occasionally, or when a keep-alive message is late.
func (s *duplexBody) watch(stability *Stability, ping func(context.Context) error) {
	ticker := time.NewTicker(busyCheck)
	defer ticker.Stop()
	pingAfter := probeAfter
	for silences := 0; ; {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		if stable := stability.Stable(); stable != nil {
			select {
			case <-s.ctx.Done():
				return
			case <-stable:
			}
		}
		if s.heard.Swap(false) {
			silences = 0
			pingAfter = probeAfter
			if busy := s.busy.Swap(false); s.keptAlive && !busy {
				pingAfter += keepAliveEvery
			}
			ticker.Reset(busyCheck)
			continue
		}
		silences++
		if silences < int(pingAfter/busyCheck) {
			continue
		}
		err := ping(s.ctx)
		if s.heard.Load() { // an upload that fills a slow link can hold up the ping alone
			ticker.Reset(busyCheck)
			continue
		}
		if err != nil {
			notify := silenceHandler(s.ctx)
			if notify == nil {
				s.hangUp(wire.ErrSilent)
				return
			}
			notify()
		}
		ticker.Reset(idlePing)
	}
}

// messages is the request body of a stream. It sends each message in one write, up to the size of
// sendBuffer. Connect writes the header and the payload separately, the transport would split them
// further, and every piece wakes the node.
type messages struct {
	io.ReadCloser
	message []byte // reused
	unread  int    // bytes of the current message
}

// WriteTo implements io.WriterTo, which the transport prefers to Read.
func (m *messages) WriteTo(w io.Writer) (n int64, err error) {
	for {
		switch err := m.next(); {
		case errors.Is(err, io.EOF):
			return n, nil
		case err != nil:
			return n, err
		}
		some, err := w.Write(m.message)
		n += int64(some)
		if err != nil {
			return n, err
		}
	}
}

// next reads the next message, or as much of the current one as fits in sendBuffer.
func (m *messages) next() error {
	m.message = m.message[:0]
	if m.unread == 0 {
		m.message = slices.Grow(m.message, messageHead)[:messageHead]
		if _, err := io.ReadFull(m.ReadCloser, m.message); err != nil {
			return err
		}
		m.unread = int(binary.BigEndian.Uint32(m.message[1:]))
	}
	start := len(m.message)
	size := min(m.unread, sendBuffer-start)
	m.message, m.unread = slices.Grow(m.message, size)[:start+size], m.unread-size
	_, err := io.ReadFull(m.ReadCloser, m.message[start:])
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return err
}
