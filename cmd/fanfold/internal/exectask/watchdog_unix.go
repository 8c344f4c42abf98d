//go:build unix

package exectask

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// watchdogScript reads "+ ID" and "- ID" lines that register and unregister process groups. When
// its input closes, it kills the groups that are still registered.
const watchdogScript = `trap '' HUP INT TERM
while read -r op id; do
	case $op in +) eval "group_$id=1" ;; -) unset "group_$id" ;; esac
done
set | while IFS='=' read -r name rest; do
	case $name in group_*) kill -s KILL -- "-${name#group_}" ;; esac
done`

// watchdog returns the standard input of a shell that runs watchdogScript, or nil if it cannot be
// started. The shell outlives this process just long enough to kill its commands. A process that
// gets SIGKILL cannot do that itself, and the parent-death signal of Linux reaches only direct
// children.
var watchdog = sync.OnceValue(func() *os.File {
	r, w, err := os.Pipe()
	if err != nil {
		return nil
	}
	defer r.Close()
	cmd := exec.Command("/bin/sh", "-c", watchdogScript, "fanfold-watchdog")
	cmd.Stdin = r
	cmd.Dir = "/"
	cmd.Env = []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // a signal to our group must not reach it
	if err := cmd.Start(); err != nil {
		_ = w.Close()
		return nil
	}
	go func() { _ = cmd.Wait() }()
	return w
})

// watch registers a process group with the watchdog, which kills the group if this process dies
// before release is called.
func watch(to *os.File, group int) (release func()) {
	fmt.Fprintf(to, "+ %d\n", group) // writing to a nil file only returns an error
	return func() { fmt.Fprintf(to, "- %d\n", group) }
}
