package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

// On a slow link, one write can block for longer than the timeout while the socket's buffer drains.
func TestSilence_BytesThatLeaveTheSocketAreProgress(t *testing.T) {
	l := listen(t, "")
	socket, err := net.Dial("tcp", l.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	peer, err := l.Listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	c := &watchedConn{Conn: socket, socket: new(Dialed).Track("peer", socket), dialed: "peer", quiet: CallTimeout}
	l.track(c)
	c.waiting.Store(true)
	sent := 0
	for range 1000 { // until both buffers are full
		socket.SetWriteDeadline(time.Now().Add(20 * time.Millisecond))
		n, err := socket.Write(make([]byte, 1<<20))
		sent += n
		if errors.Is(err, os.ErrDeadlineExceeded) && n == 0 && unacknowledged(socket) > 0 {
			break
		}
	}
	check := func(times time.Duration) {
		for range times / silenceCheck {
			l.closeSilent()
		}
	}
	check(nearlyTimedOut)
	if _, err := io.CopyN(io.Discard, peer, int64(sent)); err != nil {
		t.Fatal(err)
	}
	check(nearlyTimedOut)
	if c.cutOff.Load() {
		t.Error("a peer that reads was cut off")
	}
	check(5 * CallTimeout)
	if !c.cutOff.Load() {
		t.Error("a peer that has gone silent was not cut off")
	}
}
