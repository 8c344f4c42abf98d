package filemap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk"
)

const (
	killAfter   = 5 * time.Second
	snoozeDelay = 10 * time.Second // delay after the exit code exectask.Again
	notStarted  = 127              // as in shells, for a command that cannot be started
)

// functionAdvice is for users of GNU parallel, which finds exported functions by itself.
const functionAdvice = ` (to run a shell function, export it and use bash -c 'NAME "$1"' _ {})`

// exitStatus describes how one run of the command ended.
type exitStatus struct {
	Started  time.Time     `json:"started"`
	Took     time.Duration `json:"took"`
	Code     int           `json:"code"`
	Signal   int           `json:"signal,omitempty"`
	State    string        `json:"state"`           // human-readable, such as "exit status 1"
	Stderr   string        `json:"said,omitempty"`  // excerpt of standard error
	Printed  int64         `json:"printed"`         // bytes written to standard output
	Final    bool          `json:"final,omitempty"` // the command could not be started
	canceled bool          // it was stopped because the task was canceled
}

// execute runs the command once, with its standard output in out. A timeout of 0 means no timeout.
func execute(ctx context.Context, t template, b binding, timeout time.Duration, out *os.File) (args []string, end exitStatus) {
	b.slot = slots.take()
	defer slots.release(b.slot)
	end.Started = time.Now()
	args, err := t.fill(b)
	var prepared []string
	if err == nil {
		prepared, err = shellanalysis.Prepare("", args)
	}
	if err != nil {
		end.Code = notStarted
		end.Final = true
		end.State = err.Error()
		return t.args, end
	}
	limited := ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	prepared = shellanalysis.InstrumentStages(prepared)
	cmd := exec.CommandContext(limited, prepared[0], prepared[1:]...)
	cmd.Env = slices.Concat(os.Environ(), b.env, []string{"FANFOLD_KEY=" + sdk.Key(ctx)})
	cmd.WaitDelay = killAfter
	var stderr excerpt
	cmd.Stderr = &stderr
	var stopped atomic.Bool
	var stage *shellanalysis.StageError
	finish, err := shellanalysis.WatchStages(cmd)
	if err == nil {
		err = runWithOutput(limited, cmd, out, func() { stopped.Store(true) })
		stage = finish()
	}
	end.Took = time.Since(end.Started)
	if cmd.ProcessState == nil {
		end.Code = notStarted
		end.Final = true
		end.State = "cannot start the command: " + err.Error()
		if errors.Is(err, exec.ErrNotFound) {
			end.State += functionAdvice
		}
		end.canceled = ctx.Err() != nil
		return args, end
	}
	if info, err := out.Stat(); err == nil { // use the size, not the offset: the command may have reopened /dev/stdout
		end.Printed = info.Size()
	}
	end.Code = cmd.ProcessState.ExitCode()
	end.Signal = signalOf(cmd.ProcessState)
	end.State = cmd.ProcessState.String()
	end.Stderr = stderr.String()
	switch {
	case end.Code != 0:
	case stage != nil:
		end.Code, end.State = stage.Code, stage.Error()
	case errors.Is(err, exec.ErrWaitDelay):
		end.Code = -1
		end.State = "the command has exited, but a process that it started keeps its output open: " +
			"end the command with `wait`, or redirect that process's output"
	}
	end.canceled = (stopped.Load() && ctx.Err() != nil) || (!stopped.Load() && exectask.EndedByShutdown(ctx, cmd.ProcessState))
	if stopped.Load() && !end.canceled {
		end.Code, end.State = -1, fmt.Sprintf("timed out after %v", timeout) // even if it caught the signal and exited with 0
	}
	return args, end
}

// runWithOutput runs a command whose standard output is a file. As with a pipe, the output ends when
// its last writer closes it. The error is exec.ErrWaitDelay if that has not happened in time.
func runWithOutput(ctx context.Context, cmd *exec.Cmd, out *os.File, onCancel func()) error {
	shared, inUse, err := shareFile(out)
	if err != nil {
		return err
	}
	cmd.Stdout = shared
	var abandoned error
	err = exectask.RunGroup(cmd, onCancel, func() {
		for began := time.Now(); abandoned == nil && inUse(); time.Sleep(time.Millisecond + time.Since(began)/10) {
			if ctx.Err() != nil || time.Since(began) > killAfter {
				abandoned = exec.ErrWaitDelay
			}
		}
	})
	if cmd.ProcessState == nil {
		inUse() // closes this process's copy
	}
	return cmp.Or(err, abandoned)
}

// taskError returns the error that the task reports for this status, or nil for success.
func (e *exitStatus) taskError(ctx context.Context) error {
	switch {
	case e.canceled:
		return cmp.Or(context.Cause(ctx), sdk.ErrDraining)
	case e.Code == exectask.Again:
		return sdk.Snooze(snoozeDelay)
	case e.permanent():
		return sdk.Permanent(e.failure())
	case e.Code != 0:
		return e.failure()
	}
	return nil
}

func (e *exitStatus) permanent() bool { return e.Final || e.Code == exectask.Never }

func (e *exitStatus) failure() error { return errors.New(lastLine(e.Stderr) + e.State) }

// lastLine returns the last line of stderr followed by ": ", or "" if it is blank.
func lastLine(stderr string) string {
	stderr = strings.TrimSpace(stderr)
	if stderr == "" {
		return ""
	}
	return strings.TrimSpace(stderr[strings.LastIndexByte(stderr, '\n')+1:]) + ": "
}

// An excerpt keeps this many bytes from the start and from the end of a long output.
const (
	excerptHead = 64 << 10
	excerptTail = 16 << 10
)

// excerpt keeps the start and the end of what is written to it.
type excerpt struct {
	head, tail []byte
	size       int64
}

func (e *excerpt) Write(b []byte) (int, error) {
	e.size += int64(len(b))
	n := min(len(b), excerptHead-len(e.head))
	e.head, e.tail = append(e.head, b[:n]...), append(e.tail, b[n:]...)
	e.tail = e.tail[max(0, len(e.tail)-excerptTail):]
	return len(b), nil
}

func (e *excerpt) String() string {
	if omitted := e.size - int64(len(e.head)+len(e.tail)); omitted > 0 {
		return fmt.Sprintf("%s\n[fanfold: %d bytes omitted]\n%s", e.head, omitted, e.tail)
	}
	return string(e.head) + string(e.tail)
}

// excerptOf returns the start and the end of the first size bytes of a file.
func excerptOf(file *os.File, size int64) string {
	var e excerpt
	_, _ = io.CopyN(&e, io.NewSectionReader(file, 0, size), excerptHead)
	from := max(e.size, size-excerptTail)
	e.size = from
	_, _ = io.Copy(&e, io.NewSectionReader(file, from, size-from))
	return e.String()
}

// slots numbers the commands that run in this process, for {%}.
var slots slotPool

type slotPool struct {
	mu   sync.Mutex
	busy []bool
}

// take reserves and returns the lowest free slot number, starting at 1.
func (p *slotPool) take() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(p.busy, false)
	if i < 0 {
		i, p.busy = len(p.busy), append(p.busy, false)
	}
	p.busy[i] = true
	return i + 1
}

func (p *slotPool) release(slot int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy[slot-1] = false
}
