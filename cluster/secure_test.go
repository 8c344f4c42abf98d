package cluster

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// newCA makes the certificates of nodes n1 and n2 and of the client alice, in a folder.
func newCA(t *testing.T) (dir string, ca *authority.Authority) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "certs")
	ca, err := authority.Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []authority.Member{
		{Identity: certs.Identity{Role: certs.Node, Name: "n1"}, Hosts: []string{"127.0.0.1"}},
		{Identity: certs.Identity{Role: certs.Node, Name: "n2"}, Hosts: []string{"n2.example.com"}},
		{Identity: certs.Identity{Role: certs.Client, Name: "alice"}},
	} {
		if _, err := ca.Issue(m, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	return dir, ca
}

func secureOf(t *testing.T, dir string) *secure {
	t.Helper()
	folder, err := certs.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return &secure{folder: folder, logger: slog.New(slog.DiscardHandler), open: map[*securedConn]bool{}}
}

// TestStreamLayer_OnlyItsNodesSpeakRaft: a certificate of the CA is not enough, it has to be that of a node, of this cluster, and of the one that is to be there.
func TestStreamLayer_OnlyItsNodesSpeakRaft(t *testing.T) {
	ours, _ := newCA(t)
	theirs, _ := newCA(t)
	for _, test := range []struct {
		name, as string
		expect   string // whom the caller takes the listener for
		refused  string // by whoever accepts
		hangs    string // up, whoever dials, because of this
	}{
		{name: "a member", as: ours + "/n2", expect: "n1"},
		{name: "a client", as: ours + "/alice", expect: "n1", refused: "the peer is client alice, not a node"},
		{name: "a node of another CA", as: theirs + "/n2", hangs: "node n1 was issued by a CA that is not in the local ca.crt"},
		{name: "a node that was removed", as: ours + "/n1", expect: "n1", refused: "n1 is no member"},
		{name: "an address where another node is", as: ours + "/n2", expect: "n3", hangs: "the peer is node n1, not node n3"},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := listen(t, "")
			server.secure = secureOf(t, ours+"/n1")
			server.isMember = func(_ context.Context, id string) error {
				if id == "n2" {
					return nil
				}
				return fmt.Errorf("node %s is no member", id)
			}
			client := listen(t, "")
			client.secure = secureOf(t, test.as)
			client.idAt = func(raft.ServerAddress) string { return test.expect }
			got := make(chan error, 1)
			go func() {
				conn, err := server.Accept()
				if err == nil {
					_, err = io.ReadFull(conn, make([]byte, 5))
					_ = conn.Close()
				}
				got <- err
			}()
			conn, err := client.Dial(server.self, 5*time.Second)
			if test.hangs != "" {
				if err == nil || !strings.Contains(err.Error(), test.hangs) {
					t.Errorf("dialed with %v, want %q", err, test.hangs)
				}
				<-got
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			_, _ = conn.Write([]byte("hello"))
			if err := <-got; test.refused == "" && err != nil || test.refused != "" && (err == nil || !strings.Contains(err.Error(), test.refused)) {
				t.Errorf("accepted with %v, want %q", err, test.refused)
			}
		})
	}
}

// TestSecure_ARemovedNodeLosesItsConnections: it was let in while it was a member. One that the list does not have yet stays.
func TestSecure_ARemovedNodeLosesItsConnections(t *testing.T) {
	dir, _ := newCA(t)
	s := secureOf(t, dir+"/n1")
	members := map[string]bool{"n2": true}
	conns := map[string]net.Conn{}
	for _, id := range []string{"n1", "n2"} {
		here, there := net.Pipe()
		conns[id] = there
		s.keep(&securedConn{Conn: here, of: s, replicates: true}, []*x509.Certificate{secureOf(t, dir+"/"+id).folder.Current().Cert.Leaf})
	}
	isListed := func(id string) bool { return members[id] }
	if n := s.closeRemoved(isListed, nil); n != 0 {
		t.Errorf("%d connections were closed before anybody was removed", n)
	}
	delete(members, "n2")
	if n := s.closeRemoved(isListed, nil); n != 1 {
		t.Errorf("%d connections were closed", n)
	}
	if _, err := conns["n2"].Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("that of the removed node: %v", err)
	}
}

// serveBehindTLS serves one answer as a node does, and returns the address.
func serveBehindTLS(t *testing.T, s *secure, any bool) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{cfg: Config{AnyClient: any}, secure: s, api: listener}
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

// browser calls by the certificates of a folder; dir "": none, without TLS.
func browser(t *testing.T, dir string) *http.Client {
	t.Helper()
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	if dir != "" {
		folder, err := certs.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			if err != nil {
				return nil, err
			}
			return folder.Dialed(ctx, conn, address, certs.HTTP1)
		}
	}
	return &http.Client{Transport: transport}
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

// TestDoor_SaysWhatIsMissing: who is not let in learns why, in words.
func TestDoor_SaysWhatIsMissing(t *testing.T) {
	ours, ca := newCA(t)
	theirs, _ := newCA(t)
	expired, err := ca.Issue(authority.Member{Identity: certs.Identity{Role: certs.Client, Name: "late"}}, -time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	address := serveBehindTLS(t, secureOf(t, ours+"/n1"), false)
	elsewhere := serveBehindTLS(t, secureOf(t, ours+"/n2"), false)
	open := serveBehindTLS(t, secureOf(t, ours+"/n1"), true)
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

// TestSecure_ConnectionsEndWithTheirCA goes through the three steps to a new CA, beside a connection of the old one.
func TestSecure_ConnectionsEndWithTheirCA(t *testing.T) {
	dir, ca := newCA(t)
	s := secureOf(t, dir+"/n1")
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
		changed, err := s.folder.Look()
		if !changed || err != nil {
			t.Fatalf("step %d: changed %v, %v", step, changed, err)
		}
		stale[step] = s.closeRefused(changed)
		if got := get(browser(t, dir+"/alice"), url); got != "200 served" {
			t.Errorf("step %d: a new connection: %s", step, got)
		}
	}
	if stale[authority.Trusted] != 0 || stale[authority.Signed] != 0 || stale[authority.Replaced] != 2 {
		t.Errorf("connections closed by step: %v, want at the last those by certificates of the old CA: the first, and that of step 1", stale)
	}
}

// TestStrangers_TheOldestMakesRoom: those who only hold a connection keep nobody out.
func TestStrangers_TheOldestMakesRoom(t *testing.T) {
	var s strangers
	var ends []net.Conn
	for range strangersMax + 3 {
		here, there := net.Pipe()
		s.enter(here)
		ends = append(ends, there)
	}
	for i, end := range ends {
		_ = end.SetReadDeadline(time.Now().Add(time.Millisecond))
		_, err := end.Read(make([]byte, 1))
		if closed := errors.Is(err, io.EOF); closed != (i < 3) {
			t.Fatalf("connection %d of %d: closed %v", i, len(ends), closed)
		}
		if i > 3 {
			break
		}
	}
	if len(s.conns) != strangersMax {
		t.Errorf("%d strangers", len(s.conns))
	}
}
