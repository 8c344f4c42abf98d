package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// newCA creates a directory with certificates for nodes n1 and n2 and the client alice.
func newCA(t *testing.T) (dir string, ca *authority.Authority) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "certs")
	ca, err := authority.Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []authority.Member{
		{Role: certs.Node, Name: "n1", Hosts: []string{"127.0.0.1"}},
		{Role: certs.Node, Name: "n2", Hosts: []string{"n2.example.com"}},
		{Role: certs.Client, Name: "alice"},
	} {
		if _, err := ca.Issue(m, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	return dir, ca
}

func openTLS(t *testing.T, dir string) *transport.TLS {
	t.Helper()
	s, err := transport.OpenTLS(dir, filepath.Base(dir), testLogger())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// serveBehindTLS serves a fixed response with a node's TLS setup, and returns the address.
func serveBehindTLS(t *testing.T, s *transport.TLS, any bool) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{cfg: Config{AnyClient: any}, secure: s, api: listener, logger: slog.New(slog.DiscardHandler)}
	n.server = n.newServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "served") }))
	done := make(chan error, 1)
	go func() { done <- n.serveSecure() }()
	t.Cleanup(func() {
		_ = n.server.Close()
		if err := <-done; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return listener.Addr().String()
}

// browser returns a client that uses the certificates in dir, or no TLS if dir is "".
func browser(t *testing.T, dir string) *http.Client {
	t.Helper()
	base := &http.Transport{}
	t.Cleanup(base.CloseIdleConnections)
	if dir != "" {
		folder, err := certs.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		base.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			if err != nil {
				return nil, err
			}
			return folder.Dialed(ctx, conn, address, certs.HTTP1)
		}
	}
	return &http.Client{Transport: base}
}

func get(c *http.Client, url string) string {
	res, err := c.Get(url)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(res.StatusCode, " ", strings.TrimSpace(string(body)))
}

// A rejected client gets an error that explains why.
func TestTLS_SaysWhatIsMissing(t *testing.T) {
	ours, ca := newCA(t)
	theirs, _ := newCA(t)
	expired, err := ca.Issue(authority.Member{Role: certs.Client, Name: "late"}, -time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	address := serveBehindTLS(t, openTLS(t, ours+"/n1"), false)
	elsewhere := serveBehindTLS(t, openTLS(t, ours+"/n2"), false)
	open := serveBehindTLS(t, openTLS(t, ours+"/n1"), true)
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := newHTTPServer(http.NotFoundHandler())
	go func() { _ = server.Serve(plain) }()
	defer server.Close()
	for _, test := range []struct{ name, dir, url, want string }{
		{"a client", ours + "/alice", "https://" + address + "/metrics", "200 served"},
		{"a node", ours + "/n2", "https://" + address + "/metrics", "200 served"},
		{"nobody", ours, "https://" + address + "/metrics", "401 client certificate required"},
		{"nobody, where anybody may call", ours, "https://" + open + "/metrics", "200 served"},
		{"a probe", ours, "https://" + address + "/livez", "200 served"},
		{"an expired certificate", expired, "https://" + address + "/metrics", "client late expired on"},
		{"without TLS", "", "http://" + address + "/metrics", "401 this port requires TLS"},
		{"another CA", theirs + "/alice", "https://" + address + "/metrics", "was issued by a CA that is not in the local ca.crt"},
		{"another name", ours + "/alice", "https://" + elsewhere + "/metrics", "is for n2.example.com, not for 127.0.0.1"},
		{"TLS to a plain port", ours + "/alice", "https://" + plain.Addr().String(), "does not speak TLS"},
	} {
		if got := get(browser(t, test.dir), test.url); !strings.Contains(got, test.want) {
			t.Errorf("%s: %s\nwant %s", test.name, got, test.want)
		}
	}
}

// The test goes through the three stages of a CA rotation while a connection with the old CA is
// open.
func TestTLS_ConnectionsEndWithTheirCA(t *testing.T) {
	dir, ca := newCA(t)
	s := openTLS(t, dir+"/n1")
	url := "https://" + serveBehindTLS(t, s, false) + "/metrics"
	old, stale := browser(t, dir+"/alice"), map[authority.Step]int{}
	if got := get(old, url); got != "200 served" {
		t.Fatal(got)
	}
	for range 3 {
		step, err := ca.Rotate(time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		changed, closed, err := s.Reload()
		if !changed || err != nil {
			t.Fatalf("step %d: changed %v, %v", step, changed, err)
		}
		stale[step] = closed
		if got := get(browser(t, dir+"/alice"), url); got != "200 served" {
			t.Errorf("step %d: a new connection: %s", step, got)
		}
	}
	if stale[authority.Trusted] != 0 || stale[authority.Signed] != 0 || stale[authority.Replaced] != 2 {
		t.Errorf("connections closed by step: %v, want at the last those by certificates of the old CA: the first, and that of step 1", stale)
	}
}

// With a limit of four open files, three idle connections may stay. A connection with a call in
// flight is never closed, however old it is.
func TestIdlers_MakeRoomAndCallsGoOn(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		end := make(chan struct{})
		server := (&Node{cfg: Config{OpenFiles: 4}, logger: slog.New(slog.DiscardHandler)}).newServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
			_ = conn.SetDeadline(time.Now().Add(time.Minute)) // shorter than the server's idle timeout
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

func TestListen_AFailedListenerLeavesNoConnectionOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "n1")
		w.start("n1")
		conn, err := w.dial(t.Context(), "n1:2")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		w.listeners["n1:2"].Close()
		synctest.Wait()
		if err := w.stop("n1"); err == nil || !strings.Contains(err.Error(), "cannot serve the API") {
			t.Errorf("the node stopped with %v", err)
		}
		conn.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("reading from the stopped node: %v", err)
		}
	})
}
