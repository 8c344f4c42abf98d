package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"

	"github.com/fanfold/fanfold/jepsen-lite/internal/nemesis"
)

// inNamespace reruns the current command in a new network namespace if a nemesis needs one. Inside
// that namespace it brings up the loopback device. done is false if the caller should perform the
// run itself.
func inNamespace(ctx context.Context, names []string) (done bool, err error) {
	found, err := nemesis.Find(names)
	needs := false
	for _, n := range found {
		needs = needs || n.Namespace
	}
	if err != nil || !needs {
		return false, nil // the run reports unknown names
	}
	if os.Getenv(nemesis.NamespaceVariable) != "" {
		if out, err := exec.CommandContext(ctx, "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
			return true, &Error{CodeFailed, fmt.Errorf("ip link set lo up: %w: %s", err, strings.TrimSpace(string(out)))}
		}
		return false, nil
	}
	executable, err := os.Executable()
	if err != nil {
		return true, &Error{CodeFailed, err}
	}
	again := exec.CommandContext(ctx, executable, os.Args[1:]...)
	again.Stdin, again.Stdout, again.Stderr = os.Stdin, os.Stdout, os.Stderr
	again.Env = append(os.Environ(), nemesis.NamespaceVariable+"=1")
	again.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	err = again.Run()
	var exited *exec.ExitError
	switch {
	case err == nil:
		return true, nil
	case errors.As(err, &exited):
		return true, &Error{exited.ExitCode(), errors.New("the run failed in its network namespace")}
	}
	return true, &Error{CodeFailed, fmt.Errorf("creating a network namespace requires root: %w", err)}
}
