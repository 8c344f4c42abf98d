package exectask

import "os/exec"

// RunGroup runs a command and ends all that it has started with it, or when the command's context ends; then told is called
// first. exited is called after the command has exited, while the processes that it has started
// still run.
func RunGroup(cmd *exec.Cmd, told, exited func()) error { return runGroup(cmd, told, exited) }
