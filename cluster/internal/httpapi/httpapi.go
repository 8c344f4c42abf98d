// Package httpapi serves the plain HTTP API under /v1/, for languages without an SDK. Inputs and
// results are plain JSON, never chunks; a request may carry a value of up to 64 MiB. It only
// translates to calls of the main API, which authorizes them and forwards them to the leader.
// openapi.json describes it.
package httpapi

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"io"
	"net/http"

	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// Path is the prefix of all routes.
const Path = "/v1/"

// OpenAPI holds the paths and schemas of this API.
//
//go:embed openapi.json
var OpenAPI []byte

// Backend is the main API of this node.
type Backend interface {
	apiv1connect.FanfoldHandler
	// PutChunkIn stores a chunk of a value, and counts it against a namespace.
	PutChunkIn(ctx context.Context, namespace string, chunk *apiv1.PutChunkRequest) error
	CopyValue(context.Context, *apiv1.ReadValueRequest, io.Writer) error
	// LoadValue returns a value, whose memory is reserved until the request ends.
	LoadValue(context.Context, *apiv1.ReadValueRequest) ([]byte, error)
	// Caller identifies who has sent a request. One caller cannot take all room for large requests.
	Caller(*http.Request) string
}

type handler struct {
	api         Backend
	largeBodies *reqlimit.Slots // in bytes
	graphs      taskGraphs
}

// New returns the handler for everything under Path.
func New(api Backend) http.Handler {
	h := &handler{api: api, largeBodies: reqlimit.NewSlots(largeBodiesMax)}
	mux := http.NewServeMux()
	mux.Handle("POST /v1/jobs", post(h, bodyMax, h.submit))
	mux.HandleFunc("GET /v1/jobs/{id}/result", h.result)
	mux.HandleFunc("POST /v1/requests", h.call)
	mux.HandleFunc("GET /v1/requests/{id}/reply", h.reply)
	mux.Handle("POST /v1/worker/poll", withIdempotencyKey(post(h, pollBodyMax, h.poll)))
	mux.Handle("POST /v1/worker/heartbeat", post(h, pollBodyMax, h.heartbeat))
	mux.Handle("POST /v1/worker/report", post(h, bodyMax, h.report))
	mux.HandleFunc("POST /v1/worker/upload", h.upload)
	return mux
}

// post adapts a function from one JSON document, of up to limit bytes, to another.
func post[Q, R any](h *handler, limit int64, call func(context.Context, *Q) (*R, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		res, err := serve(h, w, r, limit, call)
		if err != nil {
			WriteError(w, infoOf(err))
			return
		}
		write(w, http.StatusOK, res)
	})
}

// serve holds a large request's room until the call returns, but not while the client reads the
// response.
func serve[Q, R any](h *handler, w http.ResponseWriter, r *http.Request, limit int64, call func(context.Context, *Q) (*R, error)) (*R, error) {
	body, release, err := h.readBody(w, r, limit)
	defer release()
	if err != nil {
		return nil, err
	}
	q := new(Q)
	if err := decode(body, q); err != nil {
		return nil, err
	}
	if _, waits := any(q).(*pollRequest); waits {
		release()
	}
	return call(r.Context(), q)
}

func write(w http.ResponseWriter, status int, doc any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(doc) // the client has gone
}

// value makes a document ready for the log, uploading it if it is large. A missing one is null.
func (h *handler) value(ctx context.Context, namespace string, doc json.RawMessage, result bool) (*apiv1.Value, error) {
	if len(doc) == 0 {
		doc = json.RawMessage("null")
	}
	if len(doc) <= wire.MaxInline {
		return &apiv1.Value{Inline: doc}, nil
	}
	namespace = cmp.Or(namespace, "default")
	if !dag.ValidName(namespace) { // it goes into a header
		return nil, invalid("namespace must be a name of 1 to 255 letters, digits and ._/-")
	}
	id, sum, err := wire.Upload(doc, func(id []byte, index uint32, chunk []byte) error {
		req := &apiv1.PutChunkRequest{Blob: id, Index: index, Data: chunk, Result: result}
		return h.api.PutChunkIn(ctx, namespace, req)
	})
	if err != nil {
		return nil, err
	}
	blob := &apiv1.Blob{Id: id, Size: uint64(len(doc)), Sha256: sum}
	return &apiv1.Value{Blob: blob}, nil
}
