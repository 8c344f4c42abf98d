//go:build full && unix

package conformance

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A front stands before the scenario's node, and disturbs single requests or connections. It passes
// streams and hides itself from the node, because SDKs wait differently behind a proxy.
type front struct {
	net.Listener
	w      *world
	faults frontFaults

	mu          sync.Mutex // guards the fields below
	connections []*frontConn
	open        map[*http.Request]*frontConn
}

// frontFaults may have nil functions.
type frontFaults struct {
	// intercept reports whether it has answered the request itself. Otherwise it may change its headers.
	intercept func(http.ResponseWriter, *http.Request) bool
	// loses selects the messages of an AwaitJobs stream that the client does not get.
	loses func(message []byte) bool
}

type frontConnKey struct{}

func (w *world) startFront(faults frontFaults) *front {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	w.must(err)
	f := &front{Listener: listener, w: w, faults: faults, open: map[*http.Request]*frontConn{}}
	server := &http.Server{
		Handler:   f.handler(w.nodes.layout[0].API),
		Protocols: new(http.Protocols),
		ErrorLog:  log.New(io.Discard, "", 0),
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, frontConnKey{}, c)
		},
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(f) }() // it ends with the listener
	w.Cleanup(func() {
		_ = listener.Close()
		f.disconnect()
	})
	return f
}

// useFront makes a new front the only address of the drivers that start next.
func (w *world) useFront(faults frontFaults) *front {
	f := w.startFront(faults)
	w.env["FANFOLD_ADDR"] = f.Addr().String()
	return f
}

func (f *front) handler(node string) http.Handler {
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetUnencryptedHTTP2(true)
	f.w.Cleanup(transport.CloseIdleConnections)
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: node})
			r.Out.Header.Set(wire.AddressHeader, node)
		},
		ModifyResponse: func(r *http.Response) error {
			if f.faults.loses != nil && r.Request.URL.Path == apiv1connect.FanfoldAwaitJobsProcedure {
				r.Body = &lossyStream{ReadCloser: r.Body, loses: f.faults.loses}
			}
			return nil
		},
		Transport: transport,
		ErrorLog:  log.New(io.Discard, "", 0),
	}
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if isDuplex(r) && r.ProtoMajor == 1 {
			// Otherwise net/http would wait for the end of the request, before and after the response.
			control := http.NewResponseController(out)
			_ = control.EnableFullDuplex()
			defer func() { _ = control.SetReadDeadline(time.Now()) }()
			out.Header().Set("Connection", "close")
		}
		if f.faults.intercept != nil && f.faults.intercept(out, r) {
			return
		}
		defer f.track(r)()
		forward.ServeHTTP(out, r)
	})
}

func isDuplex(r *http.Request) bool {
	return isAwaitStream(r) || isWorkStream(r) || r.URL.Path == apiv1connect.FanfoldSubmitStreamProcedure
}

func isAwaitStream(r *http.Request) bool { return r.URL.Path == apiv1connect.FanfoldAwaitJobsProcedure }

func isWorkStream(r *http.Request) bool { return r.URL.Path == apiv1connect.FanfoldWorkProcedure }

// waitsForResult reports whether a request is one of the ways to wait for a job.
func waitsForResult(r *http.Request) bool {
	path := r.URL.Path
	polls := path == apiv1connect.FanfoldPollJobsProcedure || path == apiv1connect.FanfoldGetJobProcedure
	return isAwaitStream(r) || polls || strings.HasSuffix(path, "/result")
}

// waitsForTasks reports whether a request is one of the ways in which a worker gets tasks.
func waitsForTasks(r *http.Request) bool {
	return isWorkStream(r) || r.URL.Path == apiv1connect.FanfoldPollWorkProcedure || r.URL.Path == "/v1/worker/poll"
}

// track lists a request as open, until the returned function is called.
func (f *front) track(r *http.Request) func() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open[r] = r.Context().Value(frontConnKey{}).(*frontConn)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.open, r)
	}
}

// awaitRequest waits for an open request of a kind, and returns it with its connection.
func (f *front) awaitRequest(kind func(*http.Request) bool) (request *http.Request, conn *frontConn) {
	f.w.Helper()
	f.w.eventually("the driver waits at the address that it was given", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for r, c := range f.open {
			if kind(r) {
				request = r
				conn = c
			}
		}
		return request != nil
	})
	return request, conn
}

// disconnect closes the connections that exist now.
func (f *front) disconnect() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.connections {
		_ = c.Conn.Close()
	}
	f.connections = nil
}

func (f *front) Accept() (net.Conn, error) {
	conn, err := f.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &frontConn{Conn: conn, testEnded: f.w.Context().Done()}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.connections = append(f.connections, c)
	return c, nil
}

// A frontConn that is silent passes nothing in either direction, not even its end, like a connection
// that a firewall has forgotten.
type frontConn struct {
	net.Conn
	silent    atomic.Bool
	testEnded <-chan struct{}
}

func (c *frontConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		switch {
		case !c.silent.Load():
			return n, err
		case errors.Is(err, os.ErrDeadlineExceeded): // net/http interrupts its own reads that way
			return 0, err
		case err != nil:
			<-c.testEnded
			return 0, err
		}
	}
}

func (c *frontConn) Write(p []byte) (int, error) {
	if c.silent.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func (c *frontConn) Close() error {
	if c.silent.Load() {
		return nil
	}
	return c.Conn.Close()
}

// lossyStream leaves whole messages out of a stream.
type lossyStream struct {
	io.ReadCloser
	loses  func(message []byte) bool
	unread bytes.Buffer
}

func (s *lossyStream) Read(p []byte) (int, error) {
	for s.unread.Len() == 0 {
		var prefix [5]byte // flags and length
		if _, err := io.ReadFull(s.ReadCloser, prefix[:]); err != nil {
			return 0, err
		}
		message := make([]byte, binary.BigEndian.Uint32(prefix[1:]))
		if _, err := io.ReadFull(s.ReadCloser, message); err != nil {
			return 0, err
		}
		if !s.loses(message) {
			s.unread.Write(prefix[:])
			s.unread.Write(message)
		}
	}
	return s.unread.Read(p)
}
