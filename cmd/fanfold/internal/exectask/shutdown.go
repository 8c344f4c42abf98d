package exectask

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"
)

// signalSkew is how long after its command a worker may get a signal that was sent to both.
const signalSkew = time.Second

// cleanupTime is how long a command may take to handle SIGTERM. A later failure is its own, since most
// supervisors signal only the worker.
const cleanupTime = 5 * time.Second

type shutdownKey struct{}

type shutdown struct {
	started <-chan struct{}
	at      func() time.Time // call it only after the start
}

// WatchShutdown returns the context with which to run a worker whose tasks call EndedByShutdown.
func WatchShutdown(ctx context.Context) context.Context {
	s := shutdown{ctx.Done(), sync.OnceValue(time.Now)}
	context.AfterFunc(ctx, func() { s.at() })
	return context.WithValue(ctx, shutdownKey{}, s)
}

// EndedByShutdown reports whether a command has failed because its worker is shutting down, so that
// its task should return sdk.ErrDraining. systemd sends SIGTERM to all processes of a service, and a
// command that handles it may exit with any code. Again and Never keep their meanings.
func EndedByShutdown(task context.Context, end *os.ProcessState) bool {
	s, watched := task.Value(shutdownKey{}).(shutdown)
	code := end.ExitCode()
	if !watched || code == 0 || code == Again || code == Never {
		return false
	}
	if status, _ := end.Sys().(syscall.WaitStatus); status.Signal() == syscall.SIGTERM || code == 128+int(syscall.SIGTERM) {
		select {
		case <-s.started:
			return true
		case <-time.After(signalSkew):
		}
	}
	select {
	case <-s.started:
		return time.Since(s.at()) < cleanupTime
	default:
		return false
	}
}
