package transport

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// watchedPipe returns a connection of a layer, and the peer's end of it.
func watchedPipe(t *testing.T, l *StreamLayer, dialed string) (here, peer net.Conn) {
	socket, peer := net.Pipe()
	here, err := l.track(&watchedConn{Conn: socket, socket: socket, dialed: dialed, quiet: CallTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { here.Close() })
	return here, peer
}

func watchingLayer(t *testing.T) *StreamLayer {
	l := NewStreamLayer(nil, nil, "", nil)
	go l.watchSilence()
	t.Cleanup(func() {
		close(l.closed)
		time.Sleep(24 * time.Hour) // virtual: lets the peers finish
	})
	return l
}

// call sends a request, and reads a response of one byte.
func call(conn net.Conn, size int) error {
	if _, err := conn.Write(make([]byte, size)); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

// heartbeat makes calls that the peer answers for some time.
func heartbeat(t *testing.T, l *StreamLayer, address string, answered time.Duration) {
	here, peer := watchedPipe(t, l, address)
	go io.CopyN(peer, peer, int64(answered/time.Second))
	go func() {
		for call(here, 1) == nil {
			time.Sleep(time.Second)
		}
	}()
}

// endsAfter checks that run gives up on a silent peer after about want, or succeeds if want is 0.
func endsAfter(t *testing.T, want time.Duration, run func() error) {
	t.Helper()
	began := time.Now()
	err := run()
	took := time.Since(began)
	if (want == 0 && err != nil) || (want != 0 && (!errors.Is(err, errSilent) || (took-want).Abs() > 2*silenceCheck)) {
		t.Errorf("%v after %v, want a timeout after %v", err, took, want)
	}
}

func TestSilence_TheSenderWaitsOnlyForAPeerThatWorks(t *testing.T) {
	const large = 8 * maxWrite
	for _, test := range []struct {
		name     string
		size     int
		perRead  time.Duration // of maxWrite bytes
		responds time.Duration // after the request
		alive    time.Duration // for how long heartbeats are answered
		cutAfter time.Duration
	}{
		{name: "frozen during the request", size: large, perRead: time.Hour, cutAfter: CallTimeout},
		{name: "frozen after the request", size: large, responds: time.Hour, cutAfter: CallTimeout},
		{name: "a slow link that starves heartbeats", size: large, perRead: 8 * time.Second},
		{name: "a slow installation", size: large, responds: time.Minute, alive: time.Hour},
		{
			name: "frozen during the installation", size: large, responds: time.Hour, alive: time.Minute,
			cutAfter: time.Minute + CallTimeout,
		},
		{name: "a small request is lost", size: 1, responds: time.Hour, alive: time.Hour, cutAfter: CallTimeout},
		{
			name: "a large request is lost", size: large, responds: time.Hour, alive: time.Hour,
			cutAfter: CallTimeout + maxGrace,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := watchingLayer(t)
				heartbeat(t, l, "peer", test.alive)
				heartbeat(t, l, "another peer", time.Hour)
				here, peer := watchedPipe(t, l, "peer")
				go func() {
					for left := test.size; left > 0; left -= maxWrite {
						time.Sleep(test.perRead)
						peer.Read(make([]byte, maxWrite))
					}
					time.Sleep(test.responds)
					peer.Write([]byte{1})
				}()
				endsAfter(t, test.cutAfter, func() error { return call(here, test.size) })
			})
		})
	}
}

func TestSilence_TheReceiverWaitsBetweenCallsButNotWithinOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, peer := watchedPipe(t, watchingLayer(t), "")
		go func() {
			for range 5 {
				time.Sleep(8 * time.Second)
				peer.Write([]byte{1})
			}
			peer.Read(make([]byte, 1))
			time.Sleep(time.Hour)
			peer.Write([]byte{1})
		}()
		read := func(size int) func() error {
			return func() error {
				_, err := io.ReadFull(here, make([]byte, size))
				return err
			}
		}
		endsAfter(t, 0, read(5))
		time.Sleep(time.Minute) // its own work is no silence of the peer
		here.Write([]byte{1})
		endsAfter(t, 0, read(1))
		endsAfter(t, CallTimeout, read(1))
		endsAfter(t, time.Nanosecond, read(1)) // Raft drains a failed snapshot, and must not wait again
	})
}

func TestSilence_PooledConnectionsDoNotWaitAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := watchingLayer(t)
		used, _ := watchedPipe(t, l, "peer")
		pooled, _ := watchedPipe(t, l, "peer")
		other, peer := watchedPipe(t, l, "another peer")
		go io.Copy(peer, peer)
		endsAfter(t, CallTimeout, func() error { return call(used, 1) })
		endsAfter(t, time.Nanosecond, func() error { return call(pooled, 1) })
		endsAfter(t, 0, func() error { return call(other, 1) })
	})
}
