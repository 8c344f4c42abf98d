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
	if err == nil {
		res.Body = downloadBody{ReadCloser: res.Body, watch: watch}
	}
	return res, err
}

// maxDownloadRead limits one read, because that of a chunked body waits until its buffer is full.
const maxDownloadRead = 4 << 10

type downloadBody struct {
	io.ReadCloser
	watch ReadWatcher
}

func (b downloadBody) Read(p []byte) (int, error) {
	done := b.watch()
	n, err := b.ReadCloser.Read(p[:min(len(p), maxDownloadRead)])
	done(n)
	return n, err
}
