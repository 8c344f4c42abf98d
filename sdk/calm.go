package sdk

import "time"

// pauseHeartbeats stops the heartbeats of an idle worker while the simulated network is stable, and
// restarts them otherwise. The caller must send a heartbeat when the returned channel, which may be
// nil, is closed.
func (s *session) pauseHeartbeats(beats *time.Ticker) (over <-chan struct{}) {
	stability := &s.worker.client.stability
	if !stability.Simulated() {
		return nil
	}
	over = stability.Stable()
	s.mu.Lock()
	defer s.mu.Unlock()
	pause := over != nil && len(s.running)+len(s.reports)+len(s.logs.all) == 0 && s.beatSent.IsZero()
	if pause != s.beatsPaused {
		s.beatsPaused = pause
		s.renew(time.Now())
		beats.Stop()
		if !pause {
			beats.Reset(s.beat)
		}
	}
	if pause {
		return over
	}
	return nil
}
