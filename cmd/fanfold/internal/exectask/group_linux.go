package exectask

import "syscall"

// group: a worker that is killed takes its commands with it, for others get their tasks.
func group() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
