//go:build linux

package main

import (
	"os"
	"syscall"
	"time"
	"unsafe"
)

const clockMonotonic = 1

// timer is a timerfd. time.Sleep would double the delay, because an idle Go runtime rounds timers
// up to a millisecond, and nanosleep would block a thread for each connection.
type timer struct {
	fd   uintptr
	file *os.File // fd in the runtime's poller
}

func newTimer() (timer, error) {
	fd, _, errno := syscall.Syscall(syscall.SYS_TIMERFD_CREATE, clockMonotonic, syscall.O_NONBLOCK, 0)
	if errno != 0 {
		return timer{}, os.NewSyscallError("timerfd_create", errno)
	}
	return timer{fd: fd, file: os.NewFile(fd, "timerfd")}, nil
}

func (t timer) sleepUntil(due time.Time) error {
	left := time.Until(due)
	if left <= 0 { // a zero would disarm the timer
		return nil
	}
	spec := struct{ interval, value syscall.Timespec }{value: syscall.NsecToTimespec(int64(left))}
	_, _, errno := syscall.Syscall6(syscall.SYS_TIMERFD_SETTIME, t.fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	if errno != 0 {
		return os.NewSyscallError("timerfd_settime", errno)
	}
	var expirations [8]byte
	_, err := t.file.Read(expirations[:])
	return err
}

func (t timer) close() { t.file.Close() }
