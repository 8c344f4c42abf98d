package exectask

import "os/exec"

// RunGroup runs cmd, and kills all processes that it started once it exits or its context is done.
// If the context is done, onCancel is called before the command is signaled. onExit is called after
// the command has exited, but before its remaining descendants are killed.
func RunGroup(cmd *exec.Cmd, onCancel, onExit func()) error { return runGroup(cmd, onCancel, onExit) }
