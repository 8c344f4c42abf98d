package exectask

import (
	"context"
	"os"
	"syscall"
	"time"
)

// signalSkew is how long after its command a worker may get a signal that was sent to both.
const signalSkew = time.Second

type shutdownKey struct{}

// WatchShutdown returns the context with which to run a worker whose tasks call EndedByShutdown.
func WatchShutdown(ctx context.Context) context.Context {
	return context.WithValue(ctx, shutdownKey{}, ctx.Done())
}

// EndedByShutdown reports whether SIGTERM has ended a command and reached its worker too, as under
// systemd, so that the task should return sdk.ErrDraining. Any other failure is the command's own.
func EndedByShutdown(task context.Context, end *os.ProcessState) bool {
	started, watched := task.Value(shutdownKey{}).(<-chan struct{})
	status, _ := end.Sys().(syscall.WaitStatus)
	if !watched || (status.Signal() != syscall.SIGTERM && end.ExitCode() != 128+int(syscall.SIGTERM)) {
		return false
	}
	select {
	case <-started:
		return true
	case <-time.After(signalSkew):
		return false
	}
}
