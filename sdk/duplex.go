package sdk

import (
	"context"
	"crypto/tls"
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
)

// A stream that goes both ways has a connection to its node for itself, by HTTP/1.1: its two directions need not wait for each other there,
// and no frames are handed from one goroutine to the next, as by HTTP/2 (docs/decisions/0039-streams-and-prefetch.md). What HTTP/2 did besides, to notice
// that a node is silent, is done here.

const (
	busyLook    = 200 * time.Millisecond // between looks at a stream that was in use a moment ago
	pingLate    = 100 * time.Millisecond // the other nodes are asked who leads
	silentAfter = 2 * time.Second        // without a byte from the node: it is asked whether it lives
	silentFor   = 3 * time.Second        // it did not answer that
)

// duplex opens a stream, and watches it if it may be silent for long. Its response may come late: with the first message.
func (t *transport) duplex(r *http.Request, by *http.Transport, watched bool) (*http.Response, error) {
	ctx, hangUp := context.WithCancelCause(r.Context())
	s := &duplexBody{ctx: ctx, hangUp: hangUp}
	context.AfterFunc(ctx, func() { _ = r.Body.Close() }) // the transport waits for it, and the caller for the transport
	if watched {
		go s.watch(t.line, func(ctx context.Context) error { return t.ping(ctx, r) })
	}
	own := r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		below := got.Conn
		if secured, ok := below.(*tls.Conn); ok {
			below = secured.NetConn()
		}
		if conn, ok := below.(*ownConn); ok {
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
	res.ProtoMajor = 2 // connect takes no such stream from less, for most servers could not serve it
	s.ReadCloser, res.Body = res.Body, s
	return res, nil
}

// ping asks the node of a request whether it lives. Any answer will do.
func (t *transport) ping(ctx context.Context, r *http.Request) error {
	ctx, cancel := context.WithTimeout(ctx, silentFor)
	defer cancel()
	base, _, _ := strings.Cut(r.URL.String(), "/"+apiv1connect.FanfoldName+"/")
	defer t.route.doubt(ctx, base, pingLate, cancel)()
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

// duplexBody is what the node says on a stream.
type duplexBody struct {
	io.ReadCloser
	ctx    context.Context // of the stream
	hangUp context.CancelCauseFunc
	heard  atomic.Bool // since watch has looked
}

func (s *duplexBody) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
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

// reason is why a stream has ended, if that was our doing.
func (s *duplexBody) reason(err error) error {
	if errors.Is(context.Cause(s.ctx), wire.ErrSilent) {
		return wire.ErrSilent
	}
	return err
}

// watch ends a stream whose node is silent: a partition must not hold it until TCP gives up, which takes minutes. One that was in use and
// falls silent is asked after at once; an idle one, of which there may be thousands, now and then.
func (s *duplexBody) watch(line *line, ping func(context.Context) error) {
	ticker := time.NewTicker(busyLook)
	defer ticker.Stop()
	for silences := 0; ; {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		if calm := line.calm(); calm != nil {
			select {
			case <-s.ctx.Done():
				return
			case <-calm:
			}
		}
		if s.heard.Swap(false) {
			silences = 0
			ticker.Reset(busyLook)
			continue
		}
		if silences++; silences < int(doubtAfter/busyLook) {
			continue
		}
		if ping(s.ctx) != nil {
			s.hangUp(wire.ErrSilent)
			return
		}
		ticker.Reset(silentAfter)
	}
}

// messages is what the client says on a stream. Each message comes from connect in two pieces, its length and the rest, and the transport
// would cut it into more: each of them wakes the node.
type messages struct {
	io.ReadCloser
	message []byte // used again, unless it has grown beyond sendBuffer
}

// WriteTo is what the transport sends by.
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
		if cap(m.message) > sendBuffer {
			m.message = nil
		}
	}
}

// next reads a message, whole.
func (m *messages) next() error {
	const head = 5 // flags and length (https://connectrpc.com/docs/protocol#streaming-request)
	m.message = slices.Grow(m.message[:0], head)[:head]
	if _, err := io.ReadFull(m.ReadCloser, m.message); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(m.message[1:]))
	m.message = slices.Grow(m.message, size)[:head+size]
	_, err := io.ReadFull(m.ReadCloser, m.message[head:])
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return err
}
