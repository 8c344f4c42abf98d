package capacity

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTurns_OnlyAsManyAsFitRunAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(NewPlan(0, 256<<20))
		var began atomic.Int32
		end := make(chan struct{})
		for range 100 {
			go func() {
				m.TakeTurn()
				defer m.EndTurn()
				began.Add(1)
				<-end
			}()
		}
		synctest.Wait()
		if got := began.Load(); got != 16 {
			t.Errorf("%d calls have a turn, want 16", got)
		}
		close(end)
		synctest.Wait()
		if got := began.Load(); got != 100 {
			t.Errorf("%d calls have had a turn, want all 100", got)
		}
	})
}

// stalledClient reads nothing, until its transfer is aborted.
type stalledClient struct {
	http.ResponseWriter
	aborted chan struct{}
	abort   sync.Once
}

func (c *stalledClient) Write([]byte) (int, error) {
	<-c.aborted
	return 0, http.ErrHandlerTimeout
}

func (c *stalledClient) SetWriteDeadline(time.Time) error {
	c.abort.Do(func() { close(c.aborted) })
	return nil
}

// All responses could be built before the first of their clients counts as stalled.
func TestTurns_ABurstOfStalledClientsHoldsLimitedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 256 << 20
		m := NewMemory(NewPlan(0, limit))
		response := make([]byte, 256<<10)
		var built, held atomic.Int64
		var calls sync.WaitGroup
		for range 1000 {
			calls.Go(func() {
				client := &stalledClient{ResponseWriter: httptest.NewRecorder(), aborted: make(chan struct{})}
				transfer := m.Begin(client, httptest.NewRequest(http.MethodGet, "/", nil))
				defer transfer.End()
				m.TakeTurn()
				time.Sleep(100 * time.Microsecond)
				built.Add(1)
				bytes := int64(responseCopies * len(response))
				held.Add(bytes)
				defer held.Add(-bytes)
				m.EndTurn()
				_, _ = transfer.Write(response)
			})
		}
		for {
			if got := held.Load(); got > limit/4 {
				t.Errorf("responses hold %d MiB", got>>20)
				break
			}
			if built.Load() == 1000 {
				break
			}
			time.Sleep(time.Millisecond)
			synctest.Wait()
		}
		calls.Wait()
	})
}
