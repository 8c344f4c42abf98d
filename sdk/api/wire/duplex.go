package wire

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"time"
)

// WriteTimeout is how long a write to a client's stream may block.
const WriteTimeout = 30 * time.Second

// Duplex lets next serve Connect's bidirectional streams over HTTP/1.1, as the SDK opens them
// (docs/decisions/streams-and-prefetch.md). Connect rejects them because most HTTP/1.1 servers
// cannot read and write at the same time. Go's server can, so Duplex enables that and presents the
// request as HTTP/2.
func Duplex(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 1 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/connect+") {
			own := &duplexWriter{w, http.NewResponseController(w)}
			if err := own.control.EnableFullDuplex(); err != nil {
				http.Error(w, err.Error(), http.StatusHTTPVersionNotSupported)
				return
			}
			w.Header().Set("Connection", "close")
			asked := *r
			asked.ProtoMajor = 2
			asked.Body = &duplexBody{r.Body, own.control}
			w, r = own, &asked
		}
		next.ServeHTTP(w, r)
	})
}

// duplexWriter times out if the client stops reading, as the HTTP/2 server does.
type duplexWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (w *duplexWriter) Write(b []byte) (int, error) {
	if err := w.control.SetWriteDeadline(time.Now().Add(WriteTimeout)); err != nil {
		return 0, err
	}
	return w.ResponseWriter.Write(b)
}

func (w *duplexWriter) Flush() { _ = w.control.Flush() } // the next Write reports the error

func (w *duplexWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// duplexBody is the request body of a bidirectional stream.
type duplexBody struct {
	io.ReadCloser
	control *http.ResponseController
}

// Close closes the body without waiting for the rest of the client's messages.
func (b *duplexBody) Close() error {
	return errors.Join(b.control.SetReadDeadline(time.Unix(1, 0)), b.ReadCloser.Close())
}
