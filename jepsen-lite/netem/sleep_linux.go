package netem

import (
	"syscall"
	"time"
)

// sleepBriefly sleeps in the kernel, because an idle Go runtime rounds timers up to a millisecond.
func sleepBriefly(d time.Duration) {
	left := syscall.NsecToTimespec(int64(d))
	for syscall.Nanosleep(&left, &left) == syscall.EINTR {
	}
}
