//go:build linux || darwin

package boottime

import (
	"time"

	"golang.org/x/sys/unix"
)

// asleep returns the total time that the machine was suspended: the difference between a clock that
// counts it and one that does not. It reads them again if the process was descheduled between the
// readings.
func asleep() (d time.Duration) {
	for range 10 {
		var before, counted, after unix.Timespec
		if unix.ClockGettime(monotonicClock, &before) != nil || unix.ClockGettime(bootClock, &counted) != nil ||
			unix.ClockGettime(monotonicClock, &after) != nil {
			return 0
		}
		d = time.Duration(counted.Nano() - after.Nano())
		if after.Nano()-before.Nano() < int64(minSuspend/10) {
			break
		}
	}
	return d
}
