package conn

import (
	"net"
	"sync/atomic"
)

// Stability tracks whether the network promises not to fail. Only the simulated network of
// sdktest/pipenet does. While the promise holds, heartbeats and pings are skipped, because they
// dominate the cost of tests that cover days of virtual time. The zero value is ready to use.
type Stability struct {
	source atomic.Pointer[func() <-chan struct{}]
}

func (s *Stability) observe(conn net.Conn) {
	if c, ok := conn.(interface{ Reliable() <-chan struct{} }); ok && s.source.Load() == nil {
		reliable := c.Reliable
		s.source.Store(&reliable)
	}
}

// Stable returns a channel that is closed before a connection can fail, or nil if one may fail at
// any time.
func (s *Stability) Stable() <-chan struct{} {
	if reliable := s.source.Load(); reliable != nil {
		return (*reliable)()
	}
	return nil
}

// Simulated reports whether the network is one that can be stable.
func (s *Stability) Simulated() bool { return s.source.Load() != nil }
