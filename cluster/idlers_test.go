package cluster

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"
)

// TestIdlers_MakeRoomAndCallsGoOn: with four files, three connections may sit there. One with a call is none of them, however old it is.
func TestIdlers_MakeRoomAndCallsGoOn(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		end := make(chan struct{})
		server := (&Node{cfg: Config{OpenFiles: 4}}).newServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/stream" {
				w.(http.Flusher).Flush()
				<-end
			}
		}))
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(func() { _ = server.Close() })
		protocols := new(http.Protocols)
		protocols.SetHTTP1(!http2)
		protocols.SetUnencryptedHTTP2(http2)
		stream, err := (&http.Client{Transport: &http.Transport{Protocols: protocols}}).Get("http://" + listener.Addr().String() + "/stream")
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan error, 10)
		for range cap(closed) {
			conn, err := net.Dial("tcp", listener.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(time.Minute)) // before the server's own patience ends
			fmt.Fprint(conn, "GET /livez HTTP/1.1\r\nHost: node\r\n\r\n")
			_, _ = conn.Read(make([]byte, 1))
			go func() {
				_, err := io.ReadAll(conn)
				closed <- errors.Join(err, conn.Close())
			}()
		}
		for range cap(closed) - 3 {
			if err := <-closed; errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal("more than three stay")
			}
		}
		close(end)
		if _, err := io.ReadAll(stream.Body); err != nil {
			t.Errorf("the call by %s: %v", stream.Proto, err)
		}
	}
}
