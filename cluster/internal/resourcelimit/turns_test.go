package resourcelimit

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	smallNode   = 256 << 20
	largeResult = 256 << 10
	readTime    = 100 * time.Microsecond
)

// readResult reads a result of the given size in a turn of its own.
func readResult(ctx context.Context, m *Memory, size int, read func()) error {
	turn := m.NewTurn()
	defer turn.End()
	_, err := ReadInTurn(ctx, &turn, func() (bool, int, error) {
		read()
		return true, size, nil
	})
	return err
}

func TestTurns_OnlyAsManyAsFitRunAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(NewPlan(0, smallNode))
		var began atomic.Int32
		end := make(chan struct{})
		for range 100 {
			go readResult(t.Context(), m, largeResult, func() {
				began.Add(1)
				<-end
			})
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

// burst is a set of calls for large results, whose clients all stall. Their responses could all be
// built before the first client counts as stalled.
type burst struct {
	memory      *Memory
	calls       sync.WaitGroup
	built, held atomic.Int64
}

const burstCalls = 1000

func startBurst(t *testing.T) *burst {
	b := &burst{memory: NewMemory(NewPlan(0, smallNode))}
	response := make([]byte, largeResult)
	for range burstCalls {
		b.calls.Go(func() {
			client := &stalledClient{ResponseWriter: httptest.NewRecorder(), aborted: make(chan struct{})}
			transfer := b.memory.Begin(client, httptest.NewRequest(http.MethodGet, "/", nil))
			defer transfer.End()
			if err := readResult(t.Context(), b.memory, largeResult, func() { time.Sleep(readTime) }); err != nil {
				t.Error(err)
			}
			b.built.Add(1)
			b.held.Add(responseCopies * largeResult)
			defer b.held.Add(-responseCopies * largeResult)
			_, _ = transfer.Write(response)
		})
	}
	return b
}

func TestTurns_StalledClientsHoldLimitedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBurst(t)
		defer b.calls.Wait()
		for b.built.Load() < burstCalls {
			time.Sleep(time.Millisecond)
			synctest.Wait()
			if got := b.held.Load(); got > smallNode/4 {
				t.Fatalf("responses hold %d MiB", got>>20)
			}
		}
	})
}

func TestTurns_StalledClientsHoldUpOnlyLargeResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBurst(t)
		defer b.calls.Wait()
		time.Sleep(urgentStallTime / 2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := readResult(ctx, b.memory, smallBytes, func() {}); err != nil || ctx.Err() != nil {
			t.Errorf("a small result has waited: %v", err)
		}
		if err := b.memory.AwaitRoom(ctx, smallBytes); err != nil {
			t.Errorf("a small result that is in memory has waited: %v", err)
		}
		if err := readResult(ctx, b.memory, largeResult, func() {}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the wait for a large result did not end with its call: %v", err)
		}
		if err := b.memory.AwaitRoom(ctx, largeResult); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the wait for a large result that is in memory did not end with its call: %v", err)
		}
	})
}
