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
	return context.WithValue(ctx, shutdownKey{}, ctx)
}

// EndedByShutdown reports whether a command has failed while its worker is shutting down, so that its
// task should return sdk.ErrDraining. systemd sends SIGTERM to all processes of a service, and a
// command that handles it may exit with any code. Again and Never keep their meanings.
func EndedByShutdown(task context.Context, end *os.ProcessState) bool {
	worker, watched := task.Value(shutdownKey{}).(context.Context)
	code := end.ExitCode()
	if !watched || code == 0 || code == Again || code == Never {
		return false
	}
	if status, _ := end.Sys().(syscall.WaitStatus); status.Signal() == syscall.SIGTERM || code == 128+int(syscall.SIGTERM) {
		select {
		case <-worker.Done():
		case <-time.After(signalSkew):
		}
	}
	return worker.Err() != nil
}
