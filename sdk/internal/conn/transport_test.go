package conn

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
)

func TestTransport_DiscardsTheRestOfAnAbandonedUpload(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	base := "http://" + listener.Addr().String()
	client := NewHTTPClient(NewRouter(t.Context(), Config{URLs: []string{base}}), HTTPConfig{Dialed: new(atomic.Bool)})
	ctx, abandon := context.WithCancel(t.Context())
	defer abandon()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, base, bytes.NewReader(make([]byte, largeRequest)))
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		if res, err := client.Do(request); err == nil {
			res.Body.Close()
		}
	}()
	far, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	if _, err := io.ReadFull(far, make([]byte, largeRequest)); err != nil {
		t.Fatal(err)
	}
	abandon()
	if _, err := io.Copy(io.Discard, far); err == nil {
		t.Error("the connection was closed in order, which first delivers all that was written")
	}
}
