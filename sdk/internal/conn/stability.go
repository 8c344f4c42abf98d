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
	if c, ok := conn.(interface{ Calm() <-chan struct{} }); ok && s.source.Load() == nil {
		calm := c.Calm
		s.source.Store(&calm)
	}
}

// Stable returns a channel that is closed before a connection can fail, or nil if one may fail at
// any time.
func (s *Stability) Stable() <-chan struct{} {
	if calm := s.source.Load(); calm != nil {
		return (*calm)()
	}
	return nil
}

// Simulated reports whether the network is one that can be stable.
func (s *Stability) Simulated() bool { return s.source.Load() != nil }
