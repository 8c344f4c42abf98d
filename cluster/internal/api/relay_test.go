package api

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// The leader is frozen or has handed over, so it does not end the stream. A follower that kept the
// connection open would swallow the job IDs that the client sends next.
func TestRelay_AnIdleStreamEndsWhenTheLeaderChanges(t *testing.T) {
	w := newServerWorld(t)
	conn, err := net.Dial("tcp", strings.TrimPrefix(w.follower.url, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// This is how the SDKs open the stream: over HTTP/1.1, with a request that does not end.
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: follower\r\nContent-Type: application/connect+proto\r\n"+
		"Transfer-Encoding: chunked\r\n\r\n5\r\n\x00\x00\x00\x00\x00\r\n", apiv1connect.FanfoldAwaitJobsProcedure)
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	w.follower.leader.Store(new("another:7400"))
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	switch _, err := io.ReadAll(res.Body); {
	case errors.Is(err, os.ErrDeadlineExceeded):
		t.Error("the follower keeps the stream open")
	case err == nil:
		t.Error("the stream has ended as if it were complete")
	}
}
