//go:build !unix

package child

import (
	"errors"
	"os/exec"
)

// detach does nothing where there are no process groups.
func detach(*exec.Cmd) {}

// Freeze returns an error, because this system has no SIGSTOP.
func (p *Process) Freeze() error {
	return errors.New("this operating system cannot suspend a process")
}

// Thaw returns an error, because this system has no SIGCONT.
func (p *Process) Thaw() error { return p.Freeze() }
