package api

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	// streamRetryMS is long, because a stream's place is free only when another caller leaves.
	streamRetryMS = 2000
	memoryRetryMS = 250
	// downloadBytes is the memory of one download: a chunk as read, buffered and encoded, and what a
	// follower has received of the next.
	downloadBytes = 4 * convert.InlineMax
)

var errNoMemory = &fsm.Refusal{Code: fsm.CodeOverloaded, RetryAfterMS: memoryRetryMS,
	Message: "this node has too many large requests and responses in memory: try again, or give it more memory"}

type transferKey struct{}

func transferOf(ctx context.Context) *resourcelimit.Transfer {
	t, _ := ctx.Value(transferKey{}).(*resourcelimit.Transfer)
	return t
}

// withCapacity keeps all requests together within the node's limits on streams and memory.
func (s *server) withCapacity(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if caller, lasts := s.streamCaller(r); lasts {
			if !s.cfg.Streams.Open(caller) {
				rejectWith(errors, w, r, s.errorInfo(s.tooManyStreams()))
				return
			}
			defer s.cfg.Streams.Close(caller)
		}
		if r.URL.Path == apiv1connect.FanfoldExplainTaskProcedure {
			w.Header().Set(wire.WaitersHeader, strconv.Itoa(s.cfg.Streams.Clients()))
		}
		if strings.HasPrefix(r.URL.Path, "/backup") { // has its own limit and timeout, and may pause for an upload
			next.ServeHTTP(w, r)
			return
		}
		t := s.cfg.Memory.Begin(w, r)
		defer t.End()
		r = r.WithContext(context.WithValue(r.Context(), transferKey{}, t))
		if err := s.admitBody(t, r); err != nil {
			if r.ProtoMajor == 1 { // most clients read the response only after they have sent the request
				_, _ = io.CopyN(io.Discard, r.Body, 2*convert.BlobMax)
			}
			rejectWith(errors, w, r, s.errorInfo(err))
			return
		}
		next.ServeHTTP(t, r)
	})
}

// admitBody reserves the memory for a request's body, or has each of its messages reserve it.
func (s *server) admitBody(t *resourcelimit.Transfer, r *http.Request) error {
	kind := r.Header.Get("Content-Type")
	switch limit := s.cfg.Memory.MaxBody(); {
	case strings.HasPrefix(r.URL.Path, "/hooks/"): // has its own limits, and needs no token
	case isReflection(r.URL.Path): // a stream of small messages, which Admit would wait for
	case (strings.HasPrefix(kind, "application/connect+") || strings.HasPrefix(kind, "application/grpc")) && isCall(r.URL.Path):
		t.Meter(r, isServerStream(r.URL.Path))
	case r.ContentLength > limit:
		return convert.TooLarge("the request is %d bytes; this node's memory limit allows %d: use an SDK, which uploads large values in chunks",
			r.ContentLength, limit)
	case !t.Admit(r):
		return errNoMemory
	}
	return nil
}

func isCall(path string) bool { return strings.HasPrefix(path, "/"+apiv1connect.FanfoldName+"/") }

// streamCaller reports whether a request is a stream that lasts indefinitely, and who opens it.
func (s *server) streamCaller(r *http.Request) (c resourcelimit.Caller, lasts bool) {
	switch path := r.URL.Path; {
	case path == apiv1connect.FanfoldWorkProcedure:
		return workerCaller(r.Header.Get(wire.ResumeHeader) != ""), true
	case isLeaderStream(path), isReflection(path), s.isLivePage(r):
		return resourcelimit.Client, true
	}
	return 0, false
}

// isLivePage reports whether a request asks for the updates of a page of the dashboard.
func (s *server) isLivePage(r *http.Request) bool {
	return s.cfg.Pages != nil && strings.HasPrefix(r.URL.Path, s.cfg.PagesPath) && r.URL.Query().Has("live")
}

func workerCaller(hasSession bool) resourcelimit.Caller {
	if hasSession {
		return resourcelimit.ResumingWorker
	}
	return resourcelimit.Worker
}

// beginPoll counts a call as a stream if it is a long poll. The caller must call end.
func (s *server) beginPoll(ctx context.Context, request any) (end func(), err error) {
	if q, ok := request.(interface{ GetWaitMs() int64 }); !ok || q.GetWaitMs() <= 0 {
		return func() {}, nil
	}
	caller := resourcelimit.Client
	if q, ok := request.(*apiv1.PollWorkRequest); ok {
		caller = workerCaller(q.GetHello().GetSession() != 0)
	}
	if !s.cfg.Streams.Open(caller) {
		return nil, s.tooManyStreams()
	}
	if t := transferOf(ctx); t != nil {
		t.ReleaseRequest()
	}
	return func() { s.cfg.Streams.Close(caller) }, nil
}

func (s *server) tooManyStreams() error {
	open, limit, _ := s.cfg.Streams.Usage()
	return &fsm.Refusal{Code: fsm.CodeOverloaded, RetryAfterMS: streamRetryMS, Message: fmt.Sprintf(
		"this node serves too many workers and waiting clients (%d of at most %d): "+
			"run fewer workers with more slots, or raise the nodes' limits on open files and memory", open, limit)}
}

// beginDownload reserves the memory for sending a stored value. The caller must call end.
func beginDownload(ctx context.Context) (end func(), err error) {
	t := transferOf(ctx)
	if t == nil {
		return func() {}, nil
	}
	end, ok := t.ReserveResponse(ctx, downloadBytes)
	if !ok {
		return nil, errNoMemory
	}
	return end, nil
}

// LoadValue implements httpapi.Backend. The size of a value is known only once it has been read, so
// one that exceeds the memory of a download is first only measured.
func (b backend) LoadValue(ctx context.Context, q *apiv1.ReadValueRequest) ([]byte, error) {
	var first measuringBuffer
	if err := b.CopyValue(ctx, q, &first); err != nil {
		return nil, err
	}
	if t := transferOf(ctx); t != nil && !t.KeepResponse(ctx, int64(first.size)) {
		return nil, b.fail(errNoMemory)
	}
	if len(first.head) == first.size {
		return first.head, nil
	}
	whole := bytes.NewBuffer(make([]byte, 0, first.size))
	err := b.CopyValue(ctx, q, whole)
	return whole.Bytes(), err
}

// measuringBuffer counts what is written to it, and keeps it while it fits into downloadBytes.
type measuringBuffer struct {
	head []byte
	size int
}

func (m *measuringBuffer) Write(p []byte) (int, error) {
	m.size += len(p)
	if m.size <= downloadBytes {
		m.head = append(m.head, p...)
	} else {
		m.head = nil
	}
	return len(p), nil
}
