package resourcelimit

import (
	"runtime"
	"sync/atomic"
	"testing"
)

// The test's goroutine stands for Raft's, and counts the calls that are served between its turns.
func TestPacer_LetsOtherGoroutinesRunBetweenFewCalls(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const calls = 5000
	p, failover := NewPacer(), make(chan struct{})
	var served atomic.Int64
	for range calls {
		go func() {
			<-failover
			if p.Wait(t.Context()) == nil {
				served.Add(1)
			}
		}()
	}
	close(failover)
	for before := int64(0); before < calls; runtime.Gosched() {
		now := served.Load()
		if now-before > calls/10 {
			t.Fatalf("%d calls were served in one round", now-before)
		}
		before = now
	}
}
