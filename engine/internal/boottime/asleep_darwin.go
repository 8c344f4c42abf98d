package boottime

import "golang.org/x/sys/unix"

const (
	bootClock      = unix.CLOCK_MONOTONIC_RAW
	monotonicClock = unix.CLOCK_UPTIME_RAW // Go's monotonic clock
)
