package transport

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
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

func secureOf(t *testing.T, dir string) *TLS {
	t.Helper()
	folder, err := certs.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return &TLS{source: folder, logger: slog.New(slog.DiscardHandler), open: map[*peerConn]bool{}}
}

// A certificate from the CA is not enough: it must belong to a node, to a member, and to the node
// expected at the address.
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
			server.TLS = secureOf(t, ours+"/n1")
			server.IsMember = func(_ context.Context, id string) error {
				if id == "n2" {
					return nil
				}
				return fmt.Errorf("node %s is no member", id)
			}
			client := listen(t, "")
			client.TLS = secureOf(t, test.as)
			client.IDAt = func(raft.ServerAddress) string { return test.expect }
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
			if err := <-got; (test.refused == "" && err != nil) || (test.refused != "" && (err == nil || !strings.Contains(err.Error(), test.refused))) {
				t.Errorf("accepted with %v, want %q", err, test.refused)
			}
		})
	}
}

// A removed node loses the connections that it opened as a member. A node that is not listed yet
// keeps its own.
func TestTLS_ARemovedNodeLosesItsConnections(t *testing.T) {
	dir, _ := newCA(t)
	s := secureOf(t, dir+"/n1")
	members := map[string]bool{"n2": true}
	conns := map[string]net.Conn{}
	for _, id := range []string{"n1", "n2"} {
		here, there := net.Pipe()
		conns[id] = there
		s.track(&peerConn{Conn: here, owner: s, isRaft: true}, []*x509.Certificate{secureOf(t, dir+"/"+id).source.Current().Cert.Leaf})
	}
	isListed := func(id string) bool { return members[id] }
	if n := s.closeRemoved(isListed); n != 0 {
		t.Errorf("%d connections were closed before anybody was removed", n)
	}
	delete(members, "n2")
	if n := s.closeRemoved(isListed); n != 1 {
		t.Errorf("%d connections were closed", n)
	}
	if _, err := conns["n2"].Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("that of the removed node: %v", err)
	}
}

// A connection from before the revocation may carry a stream, and is closed at the next check. A
// later one stays until the API has had time to explain the rejection.
func TestTLS_ARevokedNodeCanReadItsRejection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, _ := newCA(t)
		s := secureOf(t, dir+"/n1")
		var revoked atomic.Bool
		go s.Watch(t.Context(), nil, func(string) bool { return revoked.Load() })
		synctest.Wait()
		connect := func() net.Conn {
			here, there := net.Pipe()
			s.trackAPI(&peerConn{Conn: here, owner: s}, []*x509.Certificate{secureOf(t, dir+"/n2").source.Current().Cert.Leaf})
			return there
		}
		start, before := time.Now(), connect()
		revoked.Store(true)
		after := connect()
		closedAfter := func(conn net.Conn, want time.Duration) {
			t.Helper()
			_ = conn.SetReadDeadline(start.Add(time.Minute))
			if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || time.Since(start) != want {
				t.Errorf("%v after %v, want EOF after %v", err, time.Since(start), want)
			}
		}
		closedAfter(before, reloadEvery)
		closedAfter(after, rejectionGrace+reloadEvery)
	})
}

// Stalled handshakes must not lock other clients out.
func TestHandshakes_TheOldestIsClosedAtTheLimit(t *testing.T) {
	var s handshakes
	var ends []net.Conn
	for range maxHandshakes + 3 {
		here, there := net.Pipe()
		s.add(here)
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
	if len(s.conns) != maxHandshakes {
		t.Errorf("%d strangers", len(s.conns))
	}
}
