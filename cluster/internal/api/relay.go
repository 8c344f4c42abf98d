package api

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// isLeaderStream reports whether a path is a stream that only the leader can serve.
func isLeaderStream(path string) bool {
	return path == apiv1connect.FanfoldWorkProcedure || path == apiv1connect.FanfoldAwaitJobsProcedure ||
		path == apiv1connect.FanfoldWatchJobProcedure
}

func isServerStream(path string) bool {
	return isLeaderStream(path) || path == apiv1connect.FanfoldReadValueProcedure ||
		path == apiv1connect.FanfoldSubmitStreamProcedure
}

// isStream reports whether a path is a call that may keep its request open.
func isStream(path string) bool { return isServerStream(path) || isReflection(path) }

// withRelay passes streams on to the leader, and requests for another member to that member. It
// copies bytes without decoding them, so a relayed worker costs a follower little.
func (s *server) withRelay(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, leading := s.host.Leading()
		if !leading {
			w.Header().Set(wire.FollowerHeader, "1")
		}
		member := r.Header.Get(wire.NodeHeader)
		if (member == "" && !isLeaderStream(r.URL.Path)) || r.Header.Get(authz.ForwardedHeader) != "" {
			next.ServeHTTP(w, r)
			return
		}
		if member != "" {
			s.relayToMember(w, r, member, next)
			return
		}
		leader, known := s.host.LeaderAPI()
		if leading || !known {
			next.ServeHTTP(w, r)
			return
		}
		ctx, cancel := s.untilDeposed(r.Context(), leader)
		defer cancel()
		s.relay(ctx, w, r, leader)
	})
}

func (s *server) relayToMember(w http.ResponseWriter, r *http.Request, id string, local http.Handler) {
	status := s.host.Status()
	i := slices.IndexFunc(status.Nodes, func(n NodeStatus) bool { return n.ID == id })
	switch {
	case id == status.NodeID:
		local.ServeHTTP(w, r)
	case i < 0:
		relayFailed(w, r, "the cluster has no member "+convert.Truncate(id, convert.NameMax))
	default:
		s.relay(r.Context(), w, r, status.Nodes[i].APIAddress)
	}
}

func (s *server) relay(ctx context.Context, w http.ResponseWriter, r *http.Request, address string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if serving, ok := ctx.Value(servingKey{}).(context.Context); ok {
		defer context.AfterFunc(serving, cancel)()
	}
	control := http.NewResponseController(w)
	body := &relayedBody{body: r.Body, control: control}
	defer body.Close()
	// HTTP/2 does not notice the end of ctx while it waits for the client's next message.
	stopWatching := context.AfterFunc(ctx, func() { _ = body.Close() })
	defer stopWatching()
	out, err := http.NewRequestWithContext(ctx, r.Method, "http://"+address+r.URL.RequestURI(), body)
	if err != nil {
		relayFailed(w, r, err.Error())
		return
	}
	for name, values := range r.Header {
		if name == "Content-Type" || name == "Content-Encoding" || name == "Te" || name == wire.KeepAliveHeader || name == wire.ResumeHeader ||
			strings.HasPrefix(name, "Connect-") || strings.HasPrefix(name, "Grpc-") {
			out.Header[name] = values
		}
	}
	if err := s.markForwarded(ctx, out.Header); err != nil {
		rejectWith(connect.NewErrorWriter(), w, r, s.errorInfo(err))
		return
	}
	res, err := s.peers.http.Do(out)
	if err != nil {
		relayFailed(w, r, "the node at "+address+" is unreachable; try again")
		return
	}
	defer res.Body.Close()
	w.Header().Del(wire.KeepAliveHeader) // the leader's is copied next
	maps.Copy(w.Header(), res.Header)
	w.WriteHeader(res.StatusCode)
	if err := copyFlushing(w, control, res.Body); err != nil {
		// Before it hangs up, net/http would read the rest of the open request, and so discard the
		// messages of a client that still takes the stream for healthy.
		_ = control.SetReadDeadline(time.Unix(1, 0))
		panic(http.ErrAbortHandler) // the client must not take the response for complete
	}
	for name, values := range res.Trailer {
		w.Header()[http.TrailerPrefix+name] = values
	}
}

func copyFlushing(w io.Writer, control *http.ResponseController, from io.Reader) error {
	buf := make([]byte, 64<<10)
	for {
		if err := control.Flush(); err != nil {
			return err
		}
		n, err := from.Read(buf)
		if _, werr := w.Write(buf[:n]); werr != nil {
			return werr
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func relayFailed(w http.ResponseWriter, r *http.Request, why string) {
	if errors := connect.NewErrorWriter(); r.Method == http.MethodPost && errors.IsSupported(r) {
		_ = errors.Write(w, r, wireError(&apiv1.ErrorInfo{Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS, Message: why}))
		return
	}
	http.Error(w, why, http.StatusBadGateway)
}

// relayedBody lends a request's body to a transport, which reads it in a goroutine of its own.
// Close interrupts that read and waits for it, because nothing may use the body after its handler
// returns.
type relayedBody struct {
	body    io.Reader
	control *http.ResponseController
	closed  atomic.Bool
	closing sync.Once
	reading sync.Mutex
}

func (b *relayedBody) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	return b.body.Read(p)
}

func (b *relayedBody) Close() error {
	b.closing.Do(func() {
		b.closed.Store(true)
		if !b.reading.TryLock() {
			_ = b.control.SetReadDeadline(time.Unix(1, 0))
			b.reading.Lock()
		}
		b.reading.Unlock()
	})
	return nil
}

const (
	leaderCheckEvery = 200 * time.Millisecond
	// deposedGrace lets a leader that has handed over in good order finish its responses.
	deposedGrace = 500 * time.Millisecond
)

// untilDeposed ends a call to the leader when another node leads. A frozen leader would neither
// respond nor close the connection.
func (s *server) untilDeposed(ctx context.Context, leader string) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(leaderCheckEvery, func() {
		defer cancel()
		for deposed := false; !deposed; {
			pause := leaderCheckEvery
			if now, known := s.host.LeaderAPI(); known && now != leader {
				deposed, pause = true, deposedGrace
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
		}
	})
	return ctx, func() { timer.Stop(); cancel() }
}
