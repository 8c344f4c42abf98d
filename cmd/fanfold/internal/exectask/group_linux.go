package exectask

import "syscall"

// groupAttr puts a command in its own process group, and kills the command if the worker dies,
// because its task is then reassigned.
func groupAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
