package sdk

import (
	"net"
	"sync/atomic"
	"time"
)

// Stability tracks whether the network promises not to fail. Only the simulated network of
// sdktest/pipenet does. While the promise holds, heartbeats and pings are skipped, because they
// dominate the cost of tests that cover days of virtual time. The zero value is ready to use.
type Stability struct {
	source atomic.Pointer[func() <-chan struct{}]
}

func (l *Stability) observe(conn net.Conn) {
	if c, ok := conn.(interface{ Calm() <-chan struct{} }); ok && l.source.Load() == nil {
		calm := c.Calm
		l.source.Store(&calm)
	}
}

// Stable returns a channel that is closed before a connection can fail, or nil if one may fail at
// any time.
func (l *Stability) Stable() <-chan struct{} {
	if calm := l.source.Load(); calm != nil {
		return (*calm)()
	}
	return nil
}

// pauseHeartbeats stops the heartbeats of an idle worker while the simulated network is stable, and
// restarts them otherwise. The caller must send a heartbeat when the returned channel, which may be
// nil, is closed.
func (s *session) pauseHeartbeats(beats *time.Ticker) (over <-chan struct{}) {
	line := &s.worker.client.line
	if line.source.Load() == nil {
		return nil
	}
	over = line.Stable()
	s.mu.Lock()
	defer s.mu.Unlock()
	rests := over != nil && len(s.running)+len(s.reports)+len(s.logs.all) == 0 && s.beatSent.IsZero()
	if rests != s.beatsPaused {
		s.beatsPaused = rests
		s.renew(time.Now())
		if beats.Stop(); !rests {
			beats.Reset(s.beat)
		}
	}
	if rests {
		return over
	}
	return nil
}
