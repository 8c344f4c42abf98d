//go:build unix

package exectask

import (
	"os/exec"
	"runtime"
	"syscall"
)

// runGroup implements RunGroup with a process group, so that the command's descendants can be
// killed with it, and Ctrl-C in the worker's terminal reaches only the worker. When the command's
// context is done, the group gets SIGTERM. Whatever remains after the command has exited, or after
// cmd.WaitDelay, gets SIGKILL.
func runGroup(cmd *exec.Cmd, onCancel, onExit func()) error {
	cmd.SysProcAttr = groupAttr()
	cmd.Cancel = func() error {
		onCancel()
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
	}
	guard := watchdog()    // started first, so that the command is registered without delay
	runtime.LockOSThread() // Linux sends Pdeathsig when the thread that started the command exits
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return err
	}
	defer watch(guard, cmd.Process.Pid)()
	err := cmd.Wait()
	onExit()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	return err
}
