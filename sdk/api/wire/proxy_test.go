package wire

import (
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// slowChunk is like the body of a chunked response, whose Read waits until it has filled the
// buffer.
type slowChunk struct{ request *http.Request }

func (c slowChunk) Read(p []byte) (int, error) {
	const bytesPerSecond = 2000
	select {
	case <-time.After(time.Duration(len(p)) * time.Second / bytesPerSecond):
		return len(p), nil
	case <-c.request.Context().Done():
		return 0, c.request.Context().Err()
	}
}

func TestKeepAlive_DoesNotTakeASlowMessageForSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		do := func(r *http.Request) (*http.Response, error) {
			res := answer(http.StatusOK, KeepAliveHeader, "1")
			res.Body = io.NopCloser(slowChunk{r})
			return res, nil
		}
		res, err := KeepAlive(do, &http.Request{Header: http.Header{}}, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if _, err := io.ReadFull(res.Body, make([]byte, MaxInline)); err != nil {
			t.Error(err)
		}
	})
}
