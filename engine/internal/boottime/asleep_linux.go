package boottime

import "golang.org/x/sys/unix"

const (
	bootClock      = unix.CLOCK_BOOTTIME
	monotonicClock = unix.CLOCK_MONOTONIC // Go's monotonic clock
)
