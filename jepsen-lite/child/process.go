// Package child (test tooling) is the process launcher for local clusters. A [Process] is a node or
// worker with its own log file, and a [Cluster] builds the command lines of nodes.
//
// A child's standard input is a pipe from its parent, and the child stops when the pipe closes (see
// [WithParent]). So children never outlive their parent, and can be stopped gracefully on every
// operating system.
package child

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"time"
)

// ParentFlag is the flag of the sub-commands that call WithParent.
const ParentFlag = "with-parent"

// Process is one child. Its methods are safe for concurrent use.
type Process struct {
	Name string
	// Log is the file that its output is appended to.
	Log string

	cmd     *exec.Cmd
	stdin   io.Closer
	killed  atomic.Bool
	began   time.Time
	stopped atomic.Pointer[time.Time]
	ended   atomic.Pointer[time.Time]
	done    chan struct{}
	err     error // exit status; valid after done is closed
	unasked bool  // nobody had stopped or killed it when it exited; valid after done is closed
}

// Start runs this executable with the given arguments and --with-parent. It appends the output to
// the given log file.
func Start(name, log string, args ...string) (*Process, error) {
	executable, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this executable: %w", err)
	}
	return StartExecutable(executable, name, log, args...)
}

// StartExecutable is like Start for another executable, which must accept --with-parent.
func StartExecutable(executable, name, log string, args ...string) (*Process, error) {
	if err := os.MkdirAll(filepath.Dir(log), 0o755); err != nil {
		return nil, err
	}
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd := exec.Command(executable, append(args, "--"+ParentFlag)...)
	cmd.Stdout, cmd.Stderr = out, out
	detach(cmd)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	p := &Process{Name: name, Log: log, cmd: cmd, stdin: stdin, began: began, done: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		p.unasked = !p.killed.Load()
		p.MarkEnded()
		close(p.done)
	}()
	return p, nil
}

// PID returns the process ID, even after the process has exited.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Life returns when the process was started, when it was asked to stop, and when it exited or was
// killed. A time that has not come is zero.
func (p *Process) Life() (began, stopped, ended time.Time) {
	if at := p.stopped.Load(); at != nil {
		stopped = *at
	}
	if at := p.ended.Load(); at != nil {
		ended = *at
	}
	return p.began, stopped, ended
}

// MarkEnded sets the end that Life returns, unless it is set.
func (p *Process) MarkEnded() { p.ended.CompareAndSwap(nil, new(time.Now())) }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not ended.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Kill ends the process at once (SIGKILL) and waits until it is gone.
func (p *Process) Kill() {
	p.killed.Store(true)
	p.MarkEnded()
	_ = p.cmd.Process.Kill()
	<-p.done
}

// Stop asks the process to end and waits; when ctx ends first, it is killed.
func (p *Process) Stop(ctx context.Context) error {
	p.killed.Store(true)
	p.stopped.CompareAndSwap(nil, new(time.Now()))
	_ = p.stdin.Close()
	select {
	case <-p.done:
		return p.exitError()
	case <-ctx.Done():
		p.Kill()
		return fmt.Errorf("%s did not stop in time and was killed: see %s", p.Name, p.Log)
	}
}

// Expect sets whether the process is expected to exit. Crashed ignores an expected exit.
func (p *Process) Expect(end bool) { p.killed.Store(end) }

// ExitCode returns the exit code, or -1 if the process is running or was killed by a signal.
func (p *Process) ExitCode() int {
	if p.Running() {
		return -1
	}
	return p.cmd.ProcessState.ExitCode()
}

// Crashed returns an error if the process exited unexpectedly.
func (p *Process) Crashed() error {
	if p.Running() || p.killed.Load() {
		return nil
	}
	if err := p.exitError(); err != nil {
		return err
	}
	return fmt.Errorf("%s exited unexpectedly: see %s", p.Name, p.Log)
}

// ExitedByItself reports whether the process exited unexpectedly. Unlike Crashed, it is not reset
// by a later call of Kill or Stop.
func (p *Process) ExitedByItself() bool { return !p.Running() && p.unasked }

// exitError describes the exit status of an ended process; nil for success.
func (p *Process) exitError() error {
	if exited, ok := errors.AsType[*exec.ExitError](p.err); ok {
		return fmt.Errorf("%s exited with %s: %s\nits log is %s", p.Name, exited.ProcessState, lastLine(p.Log), p.Log)
	}
	return p.err
}

// WithParent returns a context that is canceled at the end of standard input, which comes when the
// parent closes the pipe or dies.
func WithParent(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return ctx, cancel
}

// StopAll stops processes concurrently, and kills those that are still running when ctx is done. It
// skips nil and exited processes.
func StopAll(ctx context.Context, processes []*Process) error {
	results := make(chan error, len(processes))
	for _, p := range processes {
		go func() {
			if p == nil || !p.Running() {
				results <- nil
				return
			}
			results <- p.Stop(ctx)
		}()
	}
	var all []error
	for range processes {
		all = append(all, <-results)
	}
	return errors.Join(all...)
}

// lastLine returns the end of a log file for an error message.
func lastLine(path string) string {
	const tail = 4 << 10
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	if size, err := f.Seek(0, io.SeekEnd); err == nil && size > tail {
		_, _ = f.Seek(-tail, io.SeekEnd)
	} else {
		_, _ = f.Seek(0, io.SeekStart)
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return ""
	}
	lines := bytes.Split(bytes.TrimSpace(data), []byte("\n"))
	return string(lines[len(lines)-1])
}
