package sdktest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Virtual time stands still while a goroutine of the bubble waits for real I/O, and the reader of an
// idle connection waits forever. Only an observer outside the bubble can notice that.

// stalledSeconds is how long that may last.
const stalledSeconds = 4

var (
	waitsForIO = regexp.MustCompile(`(?m)^goroutine .*\[(IO wait|syscall).*synctest bubble.*(\n.+)+`)
	computes   = regexp.MustCompile(`(?m)^goroutine .*\[(running|runnable).*synctest bubble`)
)

// userCalls counts the calls of the test's own code in a run.
type userCalls struct{ running, ended atomic.Int64 }

func (u *userCalls) do(f func()) {
	u.running.Add(1)
	defer u.running.Add(-1)
	defer u.ended.Add(1)
	f()
}

// watchHandler is the innermost interceptor.
func (h *harness) watchHandler(ctx context.Context, input []byte, next sdk.Handler) (result []byte, err error) {
	if !h.script.realTime() {
		defer closeIdleConnections()
		ctx = replay.WithStepInterceptor(ctx, closeAfterStep)
	}
	h.calls.do(func() { result, err = next(ctx, input) })
	return result, err
}

// closeAfterStep lets time pass while the function of a disconnected worker waits for its write.
func closeAfterStep(ctx context.Context, _ string, next replay.StepFunc) ([]byte, error) {
	defer closeIdleConnections()
	return next(ctx)
}

// closeIdleConnections makes the most common I/O work in virtual time. A connection also must not
// enter a bubble from outside, which is a fatal error.
func closeIdleConnections() {
	if transport, ok := http.DefaultTransport.(*http.Transport); ok {
		transport.CloseIdleConnections()
	}
}

// enter calls run in a bubble, unless the script is for real time.
func (s *script) enter(t *testing.T, run func(*testing.T, *userCalls)) {
	calls := new(userCalls)
	if s.realTime() {
		run(t, calls)
		return
	}
	closeIdleConnections()
	ended := make(chan struct{})
	defer close(ended)
	go watchBubble(t.Name(), calls, ended)
	synctest.Test(t, func(t *testing.T) {
		s.startClock()
		run(t, calls)
	})
}

// watchBubble panics if real I/O has stopped a run, because nothing else ends a bubble. While the
// test's code is running, that I/O may still end, so it only prints the advice.
func watchBubble(test string, calls *userCalls, ended <-chan struct{}) {
	seen, stalled, advised := int64(0), 0, false
	for {
		select {
		case <-ended:
			return
		case <-time.After(time.Second):
		}
		var waiter []byte
		if now := calls.ended.Load(); now != seen {
			seen = now
		} else {
			waiter = blockingGoroutine()
		}
		if stalled++; waiter == nil {
			stalled = 0
		}
		if stalled < stalledSeconds {
			continue
		}
		advice := "sdktest: " + test + ": virtual time cannot pass while a goroutine waits for real I/O: add the option sdktest.RealTime()"
		if calls.running.Load() == 0 && calls.ended.Load() == seen {
			panic(fmt.Sprintf("%s\n\n%s", advice, waiter))
		} else if !advised {
			advised = true
			fmt.Fprintln(os.Stderr, advice) // the test's log would be lost at a timeout
		}
	}
}

// blockingGoroutine returns the stack of a goroutine whose I/O is all that a bubble waits for, or nil.
func blockingGoroutine() []byte {
	stacks := make([]byte, 4<<20)
	n := runtime.Stack(stacks, true)
	if n == len(stacks) || computes.Match(stacks[:n]) {
		return nil
	}
	return waitsForIO.Find(stacks[:n])
}
