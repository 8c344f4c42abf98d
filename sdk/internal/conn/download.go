package conn

import (
	"context"
	"io"
	"net/http"
)

// ReadWatcher is called before each wait for a part of a response. Its result is called after that
// wait, with the number of bytes that have arrived.
type ReadWatcher func() (done func(bytes int))

type readWatcherKey struct{}

// Downloading returns a context for a ReadValue stream whose progress is watched. Its messages
// would not do for that, because one can take minutes on a slow link that many streams share.
func Downloading(ctx context.Context, watch ReadWatcher) context.Context {
	return context.WithValue(ctx, readWatcherKey{}, watch)
}

// download sends a ReadValue request.
func (c requester) download(r *http.Request) (*http.Response, error) {
	watch, _ := r.Context().Value(readWatcherKey{}).(ReadWatcher)
	if watch == nil {
		return c.route(r)
	}
	done := watch()
	res, err := c.route(r)
	done(0)
	if err == nil && res.StatusCode == http.StatusOK {
		res.Body = downloadBody{ReadCloser: res.Body, watch: watch, chunked: res.ProtoMajor < 2}
	}
	return res, err
}

// maxChunkedRead limits a read of an HTTP/1.1 body, which waits until its buffer is full. With
// HTTP/2, small reads would double the node's work.
const maxChunkedRead = 4 << 10

type downloadBody struct {
	io.ReadCloser
	watch   ReadWatcher
	chunked bool
}

func (b downloadBody) Read(p []byte) (int, error) {
	if b.chunked {
		p = p[:min(len(p), maxChunkedRead)]
	}
	done := b.watch()
	n, err := b.ReadCloser.Read(p)
	done(n)
	return n, err
}
