//go:build unix

package exectask

import (
	"os/exec"
	"runtime"
	"syscall"
)

// runGroup runs a command in a process group of its own, so that all that it starts ends with it, and Ctrl-C on the worker's terminal
// reaches only the worker. When the command's context ends, told is called and the group is asked to end; what is left of it when the
// command has ended, or after WaitDelay, is killed.
func runGroup(cmd *exec.Cmd, told, exited func()) error {
	cmd.SysProcAttr = group()
	cmd.Cancel = func() error {
		told()
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
	}
	guard := watchdog()    // started first, so that the command is registered without delay
	runtime.LockOSThread() // Linux ends the command with the thread that has started it
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return err
	}
	defer watch(guard, cmd.Process.Pid)()
	err := cmd.Wait()
	exited()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	return err
}
