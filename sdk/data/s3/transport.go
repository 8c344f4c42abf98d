package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// errNotS3 marks a successful response that no S3 server would send.
var errNotS3 = errors.New("the response is not from S3 (check the endpoint, and for a proxy that asks to sign in)")

// maxResponse limits a response other than an object. A page of a listing has up to 4 MB.
const maxResponse = 64 << 20

func newHTTPClient(transport *http.Transport) *http.Client {
	// A reducer streams up to 256 objects, and the next one takes over its connections.
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 1024, 1024
	// Read objects exactly as stored, even if they have a Content-Encoding.
	transport.DisableCompression = true
	return &http.Client{
		Transport: transport,
		// A redirected PUT becomes a GET, whose success says nothing about the upload.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// omitExtras removes, before a request is signed, what the AWS SDK adds for its own purposes.
// Google Cloud Storage and some proxies rewrite Accept-Encoding, which breaks a signature that
// covers it, and compatible servers need not know the rest.
func omitExtras(stack *middleware.Stack) error {
	omit := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
		if request, ok := in.Request.(*smithyhttp.Request); ok {
			for _, header := range []string{"Accept-Encoding", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request"} {
				request.Header.Del(header)
			}
			query := slices.DeleteFunc(strings.Split(request.URL.RawQuery, "&"), func(p string) bool { return strings.HasPrefix(p, "x-id=") })
			request.URL.RawQuery = strings.Join(query, "&")
		}
		return next.HandleFinalize(ctx, in)
	}
	return stack.Finalize.Insert(middleware.FinalizeMiddlewareFunc("OmitExtras", omit), "Signing", middleware.Before)
}

// guard is an HTTP client that cancels a request that makes no progress, and rejects a response
// that is a web page, such as a proxy's sign-in page.
type guard struct {
	client aws.HTTPClient
	store  *store
}

// watchdog measures how long a transfer waits without progress.
type watchdog struct {
	timer   *time.Timer // cancels the request
	stall   time.Duration
	silence *silenceWatch
}

func (w watchdog) start() {
	w.timer.Reset(w.stall)
	w.silence.start()
}

func (w watchdog) progress() {
	w.timer.Reset(w.stall)
	w.silence.progress()
}

func (w watchdog) stop() {
	w.timer.Stop()
	w.silence.stop()
}

func (g guard) Do(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	s := g.store
	watchdog := watchdog{
		timer:   time.AfterFunc(s.stall, func() { cancel(fmt.Errorf("the transfer made no progress for %v", s.stall)) }),
		stall:   s.stall,
		silence: s.watchSilence(ctx),
	}
	watchdog.start()
	request = request.Clone(ctx)
	request.Header.Set("Accept-Encoding", "identity") // not signed: see omitExtras
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = upload{request.Body, watchdog}
	}
	response, err := g.client.Do(request)
	watchdog.stop()
	if err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		cancel(nil)
		return nil, err
	}
	s.session.reached.Store(true)
	body := download{body: response.Body, ctx: ctx, cancel: cancel, watchdog: watchdog}
	if !isGatewayError(response.StatusCode) {
		body.outage = &s.traffic.outage
		body.outage.noteAnswer()
	}
	response.Body = body
	if err := checkResponse(request, response); err != nil {
		_ = response.Body.Close()
		return nil, err
	}
	return response, nil
}

func checkResponse(request *http.Request, response *http.Response) error {
	page := fmt.Errorf("%w: it is a web page", errNotS3)
	success := response.StatusCode/100 == 2
	query := request.URL.Query()
	isListing := query.Has("list-type") || query.Has("uploads")
	if success && request.Method == http.MethodGet && !isListing {
		if response.Header.Get("Etag") == "" && strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
			return page // an object may be HTML too, but has an ETag
		}
		return nil
	}
	// Read the whole body here, so that the AWS SDK does not mistake a truncated document for a
	// complete one.
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	if err != nil {
		return err
	} else if len(body) > maxResponse {
		return fmt.Errorf("%w: it has more than %d bytes", errNotS3, maxResponse)
	}
	if success && strings.HasPrefix(http.DetectContentType(body), "text/html") {
		return page
	}
	err = response.Body.Close()
	response.Body = io.NopCloser(bytes.NewReader(body))
	return err
}

// upload is a request body that resets the stall watchdog whenever the transport reads from it.
type upload struct {
	io.ReadCloser
	watchdog watchdog
}

func (u upload) Read(b []byte) (int, error) {
	u.watchdog.progress()
	return u.ReadCloser.Read(b)
}

// download is a response body that runs the stall watchdog only during Read, so that a slow
// consumer does not count as a stall.
type download struct {
	body     io.ReadCloser
	ctx      context.Context
	cancel   context.CancelCauseFunc
	watchdog watchdog
	outage   *outage // nil if the response is not the store's
}

func (d download) Read(b []byte) (int, error) {
	d.watchdog.start()
	n, err := d.body.Read(b)
	d.watchdog.stop()
	if n > 0 && d.outage != nil {
		d.outage.noteAnswer()
	}
	if err != nil && err != io.EOF && d.ctx.Err() != nil {
		err = context.Cause(d.ctx)
	}
	return n, err
}

func (d download) Close() error {
	defer d.cancel(nil)
	return d.body.Close()
}
