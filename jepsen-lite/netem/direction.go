package netem

import (
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// direction is the state of one direction between two hosts, shared by all their connections.
type direction struct {
	mu      sync.Mutex
	fault   Fault
	changed chan struct{} // closed and replaced when fault changes

	forwarded atomic.Int64 // bytes
	held      atomic.Int64 // bytes that a cut or delay has held back
}

func newDirection() *direction { return &direction{changed: make(chan struct{})} }

func (d *direction) set(f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault == f {
		return
	}
	d.fault = f
	close(d.changed)
	d.changed = make(chan struct{})
}

func (d *direction) get() (Fault, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fault, d.changed
}

// open waits until the direction is not cut. It returns false when done closes first.
func (d *direction) open(done <-chan struct{}) bool {
	for {
		f, changed := d.get()
		if !f.Cut {
			return true
		}
		select {
		case <-changed:
		case <-done:
			return false
		}
	}
}

func (d *direction) isCut() bool {
	f, _ := d.get()
	return f.Cut
}

// chunkBytes is the most that is forwarded at a time. It is small so that throttling is smooth.
const chunkBytes = 16 << 10

// chunk is data in transit, with its delivery time.
type chunk struct {
	data []byte
	due  time.Time
}

// copy forwards from src to dst until either ends or done closes. It reads in a separate goroutine,
// so that a delay does not limit throughput. The queue in between is bounded, so that a cut link
// applies backpressure like a full socket buffer.
//
// A cut also holds back the end of the stream. ended, if not nil, is called before that is passed
// on.
func (d *direction) copy(dst, src net.Conn, done <-chan struct{}, ended func()) {
	pieces := make(chan chunk, 64)
	go d.read(src, pieces, done)
	for p := range pieces {
		if !d.wait(p, done) {
			break
		}
		if _, err := dst.Write(p.data); err != nil {
			break
		}
		d.forwarded.Add(int64(len(p.data)))
	}
	d.open(done)
	if ended != nil {
		ended()
	}
	_ = closeWrite(dst)
	for range pieces { // so that read can end
	}
}

func (d *direction) read(src io.Reader, pieces chan<- chunk, done <-chan struct{}) {
	defer close(pieces)
	for {
		buf := make([]byte, chunkBytes)
		n, err := src.Read(buf)
		if n > 0 {
			f, _ := d.get()
			due := time.Now().Add(f.Delay)
			if f.Jitter > 0 {
				due = due.Add(rand.N(f.Jitter))
			}
			if f.Cut || f.Delay > 0 || f.Jitter > 0 {
				d.held.Add(int64(n))
			}
			select {
			case pieces <- chunk{buf[:n], due}:
			case <-done:
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// wait blocks until a chunk is due and the link is not cut. It returns false if done closes first.
func (d *direction) wait(p chunk, done <-chan struct{}) bool {
	pause := time.Until(p.due)
	if f, _ := d.get(); f.BytesPerSecond > 0 {
		pause = max(pause, 0) + time.Duration(len(p.data))*time.Second/time.Duration(f.BytesPerSecond)
	}
	if pause > 0 && pause < time.Millisecond {
		sleepBriefly(pause)
	} else if pause > 0 {
		timer := time.NewTimer(pause)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-done:
			return false
		}
	}
	return d.open(done)
}

// closeWrite half-closes a connection if possible, and otherwise closes it.
func closeWrite(c net.Conn) error {
	if t, ok := c.(*net.TCPConn); ok {
		return t.CloseWrite()
	}
	return c.Close()
}
