// Package boottime provides a monotonic clock that keeps counting while the
// machine is suspended.
//
// Go's monotonic clock stops during a suspend. A node that slept for an hour would believe that
// only a moment has passed, although the others have elected a new leader and workers have lost
// their leases. Linux and macOS report the suspended time. Other systems do not, and neither does a
// virtual machine that its hypervisor pauses without notice. So use this clock for timekeeping
// only: where safety depends on the time, ask a quorum.
package boottime

import (
	"sync/atomic"
	"time"
)

// epoch is the origin of Now.
var epoch = time.Now()

// Now returns the time since an arbitrary origin that differs between processes, so only
// differences are meaningful. It never decreases, and costs little more than time.Now.
//
// In a testing/synctest bubble, it follows the bubble's clock.
func Now() time.Duration {
	t := time.Now()
	return machine.read(t.UnixNano(), t.Sub(epoch))
}

var machine = clock{asleep: asleep}

// clock adds the suspended time to the monotonic clock. Querying that time needs system calls, so
// it is done only when the wall clock has moved relative to the monotonic clock, as it does after a
// suspend.
type clock struct {
	asleep func() time.Duration // suspended time since boot; may be slightly low

	slept atomic.Int64 // the last result of asleep, ignoring jitter
	ahead atomic.Int64 // wall clock minus monotonic clock at the last query
}

// minSuspend is the shortest suspend that is detected. Consecutive readings and clock corrections
// differ by less.
const minSuspend = 10 * time.Millisecond

// read returns the elapsed time, given simultaneous readings of the two clocks.
func (c *clock) read(wall int64, monotonic time.Duration) time.Duration {
	ahead := wall - int64(monotonic)
	if moved := ahead - c.ahead.Load(); moved >= int64(minSuspend) || moved <= -int64(minSuspend) {
		c.refresh()
		c.ahead.Store(ahead) // after refresh, so that a reader that sees it can rely on slept
	}
	return monotonic + time.Duration(c.slept.Load())
}

func (c *clock) refresh() {
	now := int64(c.asleep())
	for {
		known := c.slept.Load()
		if now < known+int64(minSuspend) || c.slept.CompareAndSwap(known, now) {
			return
		}
	}
}
