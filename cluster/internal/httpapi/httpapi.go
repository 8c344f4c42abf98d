// Package httpapi serves the plain HTTP API under /v1/, for languages without an SDK. Inputs and
// results are plain JSON, never chunks; a request may carry a value of up to 64 MiB. It only
// translates to calls of the main API, which authorizes them and forwards them to the leader.
// openapi.json describes it.
package httpapi

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"time"
	"unicode/utf8"

	"connectrpc.com/connect"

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

const (
	bodyMax = 65 << 20 // the largest value, and room for the rest of the request
	// largeBodiesMax limits the requests above smallBody that are in memory at once.
	largeBodiesMax = 4
	smallBody      = 1 << 20
	bodyTimeout    = 2 * time.Minute
)

// Backend is the main API of this node.
type Backend interface {
	apiv1connect.FanfoldHandler
	CopyValue(context.Context, *apiv1.ReadValueRequest, io.Writer) error
}

type handler struct {
	api         Backend
	largeBodies chan struct{}
}

// New returns the handler for everything under Path.
func New(api Backend) http.Handler {
	h := &handler{api: api, largeBodies: make(chan struct{}, largeBodiesMax)}
	mux := http.NewServeMux()
	mux.Handle("POST /v1/jobs", post(h, h.submit))
	mux.HandleFunc("GET /v1/jobs/{id}/result", h.result)
	mux.Handle("POST /v1/worker/poll", withIdempotencyKey(post(h, h.poll)))
	mux.Handle("POST /v1/worker/heartbeat", post(h, h.heartbeat))
	mux.Handle("POST /v1/worker/report", post(h, h.report))
	return mux
}

// post adapts a function from one JSON document to another.
func post[Q, R any](h *handler, call func(context.Context, *Q) (*R, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := new(Q)
		release, err := h.decode(w, r, q)
		defer release()
		var res *R
		if err == nil {
			res, err = call(r.Context(), q)
		}
		if err != nil {
			WriteError(w, infoOf(err))
			return
		}
		write(w, http.StatusOK, res)
	})
}

// decode reads a request's body. Requiring its content type keeps web pages from posting forms
// here.
func (h *handler) decode(w http.ResponseWriter, r *http.Request, into any) (release func(), err error) {
	release = func() {}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return release, invalid("send JSON with the header Content-Type: application/json")
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(bodyTimeout))
	defer func() { _ = control.SetReadDeadline(time.Time{}) }()
	var body bytes.Buffer
	if _, err = io.CopyN(&body, r.Body, smallBody); err == nil {
		select {
		case h.largeBodies <- struct{}{}:
			release = func() { <-h.largeBodies }
		case <-r.Context().Done():
			return release, r.Context().Err()
		}
		if _, err = io.CopyN(&body, r.Body, bodyMax-smallBody); err == nil {
			return release, &apiError{&apiv1.ErrorInfo{
				Code: "TOO_LARGE", Message: "the request exceeds 65 MiB: store large values elsewhere and pass a reference",
			}}
		}
	}
	if !errors.Is(err, io.EOF) {
		return release, invalid("cannot read the request: %v", err)
	}
	_, checkedLater := into.(*reportRequest)
	if !checkedLater && !utf8.Valid(body.Bytes()) { // the decoder lets it through in inputs
		return release, invalid("the request must be encoded as UTF-8")
	}
	decoder := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(body.Bytes(), []byte("\xef\xbb\xbf"))))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		return release, invalid("the request is invalid: %.500v", err)
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return release, invalid("the request must be one JSON object")
	}
	return release, nil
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
		req := connect.NewRequest(&apiv1.PutChunkRequest{Blob: id, Index: index, Data: chunk, Result: result})
		req.Header().Set(wire.NamespaceHeader, namespace)
		_, err := h.api.PutChunk(ctx, req)
		return err
	})
	if err != nil {
		return nil, err
	}
	blob := &apiv1.Blob{Id: id, Size: uint64(len(doc)), Sha256: sum}
	return &apiv1.Value{Blob: blob}, nil
}
