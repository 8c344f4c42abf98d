package dashboard

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxValueBytes is how much of a value a page shows.
const maxValueBytes = 64 << 10

// streams returns a function that gives an in-process client of the node's own API, for streaming
// calls. The client is created on first use.
func streams(api apiv1connect.FanfoldHandler) func() apiv1connect.FanfoldClient {
	return sync.OnceValue(func() apiv1connect.FanfoldClient {
		_, handler := apiv1connect.NewFanfoldHandler(api)
		return apiv1connect.NewFanfoldClient(&http.Client{Transport: localTransport{handler}}, "http://inside")
	})
}

// localTransport serves requests by calling a handler. It buffers the response, and cuts it off at
// the limit in the request's context.
type localTransport struct{ http.Handler }

func (h localTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := &limitedRecorder{header: http.Header{}, status: http.StatusOK}
	w.limit, _ = r.Context().Value(limitKey{}).(int)
	r = r.Clone(r.Context())
	r.RequestURI = r.URL.RequestURI()
	h.ServeHTTP(w, r)
	return &http.Response{StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.body), Request: r, ProtoMajor: 1, ProtoMinor: 1}, nil
}

// limitKey is the context key for the number of response bytes wanted.
type limitKey struct{}

type limitedRecorder struct {
	limit  int
	header http.Header
	status int
	body   bytes.Buffer
}

var errEnough = errors.New("that is all that a page shows")

func (w *limitedRecorder) Header() http.Header    { return w.header }
func (w *limitedRecorder) WriteHeader(status int) { w.status = status }
func (w *limitedRecorder) Flush()                 {}
func (w *limitedRecorder) Write(p []byte) (int, error) {
	if w.body.Len() > w.limit {
		return 0, errEnough
	}
	return w.body.Write(p)
}

// value is a JSON document of a job, or its beginning.
type value struct {
	Text string
	Cut  bool
}

// read reads up to limit bytes of a job's document.
func (d *dashboard) read(ctx context.Context, q *apiv1.ReadValueRequest, limit int) (value, error) {
	q.Consistency = stale
	stream, err := d.streams().ReadValue(context.WithValue(ctx, limitKey{}, limit), connect.NewRequest(q))
	if err != nil {
		return value{}, err
	}
	defer stream.Close()
	var text []byte
	for len(text) <= limit && stream.Receive() {
		text = append(text, stream.Msg().GetData()...)
	}
	if len(text) > limit {
		return value{string(text[:limit]), true}, nil
	}
	return value{Text: string(text)}, stream.Err()
}
