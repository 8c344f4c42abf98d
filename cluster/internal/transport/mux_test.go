package transport

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// delayedConn delays each write after its first, like a link that an upload has just filled.
type delayedConn struct {
	net.Conn
	next, later time.Duration
}

func (c *delayedConn) Write(p []byte) (int, error) {
	time.Sleep(c.next)
	c.next = c.later
	return c.Conn.Write(p)
}

func TestMux_WaitsForAHandshakeOnAFullLink(t *testing.T) {
	for name, test := range map[string]struct {
		first, later time.Duration
		accepted     bool
	}{
		"a slow handshake":    {later: 8 * time.Second, accepted: true},
		"a stalled handshake": {later: 16 * time.Second},
		"a silent client":     {first: 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir, _ := newCA(t)
				client, err := certs.Open(dir + "/alice")
				if err != nil {
					t.Fatal(err)
				}
				const address = "127.0.0.1:1"
				network := pipenet.New()
				defer network.Close()
				listener, err := network.Listen(address)
				if err != nil {
					t.Fatal(err)
				}
				mux := NewMux(listener, secureOf(t, dir+"/n1"))
				go func() { _ = mux.Run() }()
				conn, err := network.Dialer("client")(t.Context(), "tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				delayed := &delayedConn{Conn: conn, next: test.first, later: test.later}
				go func() { _, _ = client.Dialed(t.Context(), delayed, address, certs.HTTP1) }()
				time.AfterFunc(time.Minute, func() { _ = mux.Encrypted.Close() })
				if _, err := mux.Encrypted.Accept(); (err == nil) != test.accepted {
					t.Errorf("accepted with %v", err)
				}
				time.Sleep(2 * time.Minute) // the client and the listener end
			})
		})
	}
}
