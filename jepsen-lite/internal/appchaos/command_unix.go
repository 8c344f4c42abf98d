//go:build unix

package appchaos

import (
	"os/exec"
	"syscall"
)

const signalKill, signalTerminate, signalFreeze, signalThaw = syscall.SIGKILL, syscall.SIGTERM, syscall.SIGSTOP, syscall.SIGCONT

func shell(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", line)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// processGroup returns 0 if there is no such process.
func processGroup(pid int) int {
	group, err := syscall.Getpgid(pid)
	if err != nil {
		return 0
	}
	return group
}

func (c *command) signal(s syscall.Signal) {
	if c.running() { // otherwise another process may have its ID
		_ = syscall.Kill(-c.pid, s)
	}
}
