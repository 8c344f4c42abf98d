package httpapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	bodyMax     = 65 << 20 // the largest value, and room for the rest of the request
	pollBodyMax = 8 << 20  // of a poll or heartbeat, which carries only names and leases
	smallBody   = 1 << 20
	// largeBodiesMax limits the total size of the requests above smallBody that are in memory.
	largeBodiesMax = 4 * bodyMax
	// largeBodyWait is how long such a request waits for room.
	largeBodyWait = 5 * time.Second
	// stallTimeout ends a large body that makes no progress, and so frees its room.
	stallTimeout = 15 * time.Second
	// drainTimeout is stallTimeout for the rest of a rejected body.
	drainTimeout = time.Second
)

// readBody reads a request's body of up to limit bytes. The caller must call release, even after an
// error. Requiring the content type keeps web pages from posting forms here.
func (h *handler) readBody(w http.ResponseWriter, r *http.Request, limit int64) (body []byte, release func(), err error) {
	release = func() {}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return nil, release, invalid("send JSON with the header Content-Type: application/json")
	}
	if r.ContentLength > limit {
		drain(w, r)
		return nil, release, tooLarge(limit)
	}
	var buffer bytes.Buffer
	if r.ContentLength <= smallBody { // or unknown
		if _, err := buffer.ReadFrom(io.LimitReader(r.Body, smallBody+1)); err != nil {
			return nil, release, invalid("cannot read the request: %v", err)
		}
		if buffer.Len() <= smallBody {
			return buffer.Bytes(), release, nil
		}
	}
	size := r.ContentLength
	if size < 0 {
		size = limit
	}
	ctx, cancel := context.WithTimeout(r.Context(), largeBodyWait)
	defer cancel()
	held, ok := h.largeBodies.Acquire(ctx, h.api.Caller(r), size)
	if !ok {
		drain(w, r)
		return nil, release, &apiError{&apiv1.ErrorInfo{
			Code: "OVERLOADED", RetryAfterMs: time.Second.Milliseconds(),
			Message: "too many large requests are in progress on this node: try again",
		}}
	}
	buffer.Grow(int(max(r.ContentLength, 0)) + bytes.MinRead)
	if _, err := buffer.ReadFrom(io.LimitReader(paced(w, r, stallTimeout), limit+1-int64(buffer.Len()))); err != nil {
		return nil, held, invalid("cannot read the request: %v", err)
	}
	if int64(buffer.Len()) > limit {
		return nil, held, tooLarge(limit)
	}
	return buffer.Bytes(), held, nil
}

func tooLarge(limit int64) error {
	message := fmt.Sprintf("the request exceeds %d MiB", limit>>20)
	if limit == bodyMax {
		message += ": store large values elsewhere and pass a reference"
	}
	return &apiError{&apiv1.ErrorInfo{Code: "TOO_LARGE", Message: message}}
}

// drain discards the body of a rejected request. Many clients do not read the response until they
// have sent all of it.
func drain(w http.ResponseWriter, r *http.Request) {
	_, _ = io.CopyN(io.Discard, paced(w, r, drainTimeout), 2*bodyMax)
}

// pacedBody is a body that fails if one read takes longer than stall, or all reads last beyond end.
type pacedBody struct {
	body    io.Reader
	control *http.ResponseController
	stall   time.Duration
	end     time.Time
}

func paced(w http.ResponseWriter, r *http.Request, stall time.Duration) io.Reader {
	return &pacedBody{r.Body, http.NewResponseController(w), stall, time.Now().Add(reqlimit.BodyTimeout)}
}

func (b *pacedBody) Read(p []byte) (int, error) {
	_ = b.control.SetReadDeadline(time.Now().Add(min(b.stall, time.Until(b.end))))
	n, err := b.body.Read(p)
	if errors.Is(err, io.EOF) {
		_ = b.control.SetReadDeadline(time.Time{}) // or it would cancel the call
	}
	return n, err
}
