package durable_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

func TestInput_TravelsOnceAndReachesEveryInterceptor(t *testing.T) {
	const calls = 5
	for _, size := range []int{100_000, 1_000_000} { // in the assignment, and downloaded
		inWorld(t, func(w *world) {
			var received, intact atomic.Int64
			w.ConfigureClients(func(c *sdk.ClientConfig) {
				dial := c.Dialer
				c.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := dial(ctx, network, address)
					return countingConn{conn, &received}, err
				}
			})
			text := strings.Repeat("x", size)
			erase := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
				if string(input) == `"`+text+`"` {
					intact.Add(1)
				}
				defer clear(input)
				return next(ctx, input)
			}
			f := durable.Define("long", func(ctx context.Context, in string) (n int, err error) {
				for n = len(in); err == nil && n < size<<calls; {
					n, err = durable.Call(ctx, double, n)
				}
				return n, err
			})
			w.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{erase}}, f, double)
			wantResult(w, submit(w, f, text), size<<calls)
			if got := received.Load(); got < int64(size) || got >= int64(2*size) {
				t.Errorf("got %d bytes for an input of %d", got, size)
			}
			if got := intact.Load(); got != calls+1 {
				t.Errorf("got the input in %d attempts, want %d", got, calls+1)
			}
		})
	}
}
