package transport

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func listen(t *testing.T, clusterID string) *StreamLayer {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := NewStreamLayer(listener, DialTCP, JoinAddress(listener.Addr().String(), "api:1"), func() string { return clusterID })
	t.Cleanup(func() { l.Close() })
	return l
}

func TestJoinAddress_CarriesBothAddresses(t *testing.T) {
	raftAddress, apiAddress := SplitAddress(JoinAddress("a:1", "b:2"))
	if raftAddress != "a:1" || apiAddress != "b:2" {
		t.Errorf("%q, %q", raftAddress, apiAddress)
	}
	if _, apiAddress := SplitAddress(""); apiAddress != "" {
		t.Errorf("no address has the API address %q", apiAddress)
	}
}

func TestStreamLayer_RejectsOtherClustersAndProtocols(t *testing.T) {
	ours, theirs := strings.Repeat("a", ClusterIDLen), strings.Repeat("b", ClusterIDLen)
	for _, test := range []struct {
		name   string
		server string
		dial   func(to *StreamLayer) (net.Conn, error)
		want   string // the error, "" = welcome
	}{
		{"the same cluster", ours, dialAs(ours), ""},
		{"a node that knows no cluster yet", ours, dialAs(""), ""},
		{"a server that knows no cluster yet", "", dialAs(ours), ""},
		{"another cluster", ours, dialAs(theirs), "belongs to cluster"},
		{"another protocol", ours, func(to *StreamLayer) (net.Conn, error) {
			conn, err := net.Dial("tcp", to.Listener.Addr().String())
			if err == nil {
				_, err = conn.Write([]byte("GET / HTTP/1.1\r\nHost: somewhere.example.org\r\n\r\n"))
			}
			return conn, err
		}, "does not use Fanfold's Raft"},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := listen(t, test.server)
			conn, err := test.dial(server)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			accepted, err := server.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer accepted.Close()
			if _, err := conn.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 5)
			_, err = io.ReadFull(accepted, got)
			if test.want == "" && (err != nil || string(got) != "hello") {
				t.Errorf("%q, %v", got, err)
			}
			if test.want != "" && (err == nil || !strings.Contains(err.Error(), test.want)) {
				t.Errorf("error %v, want %q", err, test.want)
			}
		})
	}
}

func dialAs(clusterID string) func(*StreamLayer) (net.Conn, error) {
	return func(to *StreamLayer) (net.Conn, error) {
		from := NewStreamLayer(nil, DialTCP, "", func() string { return clusterID })
		return from.Dial(to.self, time.Minute)
	}
}

// Raft's transport leaves the connections that it serves open at its end.
func TestStreamLayer_CloseEndsEveryConnection(t *testing.T) {
	server := listen(t, "")
	conn, err := dialAs("")(server)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	accepted, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := accepted.Read(make([]byte, 1)); err == nil {
		t.Error("an accepted connection is open")
	}
	if _, err := conn.Read(make([]byte, 1)); err == nil {
		t.Error("the other side's connection is open")
	}
	if _, err := server.track(&watchedConn{Conn: conn}); err == nil {
		t.Error("a closed layer takes a connection")
	}
	var _ raft.StreamLayer = server
}

// Raft must get only the bytes after a preamble of this cluster, or of a node without a cluster.
func FuzzPreamble(f *testing.F) {
	ours := strings.Repeat("ab", 16)
	seeds := testrun.FuzzSeeds(string(preamble(ours))+"a call", string(preamble(""))+"a call", string(preamble(strings.Repeat("ac", 16))), "GET / HTTP/1.1\r\n\r\n")
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, sent []byte) {
		idle, _ := net.Pipe()
		defer idle.Close()
		got, _ := io.ReadAll(&inboundConn{
			Conn: recordedConn{idle, bytes.NewReader(sent)}, clusterID: func() string { return ours },
			release: func() {}, onPeerClosed: func() {},
			admitsCluster: func(context.Context, string) bool { return false },
		})
		var want []byte
		if bytes.HasPrefix(sent, preamble(ours)) || bytes.HasPrefix(sent, preamble("")) {
			want = sent[len(preamble("")):]
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("Raft reads %q, want %q", got, want)
		}
	})
}

type recordedConn struct {
	net.Conn
	sent io.Reader
}

func (c recordedConn) Read(p []byte) (int, error) { return c.sent.Read(p) }
