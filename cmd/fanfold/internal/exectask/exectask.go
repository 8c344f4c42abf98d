// Package exectask runs an external command as a task. A [Program] writes the task's input to the
// command's standard input, takes the result from its standard output, and logs its standard error.
// [RunGroup] ensures that the processes that a command starts do not outlive it. The package also
// finds the programs and files that a shell line names.
package exectask

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk"
)

// These exit codes have a special meaning. They are EX_TEMPFAIL and EX_DATAERR from sysexits.h.
const (
	Again = 75 // run the task again later; does not count as an attempt
	Never = 65 // fail permanently, without retries
)

const (
	maxResult = 64 << 20        // the same limit as in the SDK
	killAfter = 5 * time.Second // grace period between SIGTERM and SIGKILL
)

// Program is a command that runs once for each task. The worker's operator chooses the path and the
// arguments; task data never appears in them.
type Program struct {
	Path         string
	Args         []string
	Text         bool          // the output is plain text rather than JSON
	AgainIn      time.Duration // delay after the exit code Again
	Address      string        // the cluster's address, passed as FANFOLD_ADDR
	Certificates string        // certificate directory, passed as FANFOLD_TLS; may be ""

	running sync.WaitGroup
}

// Failed is the error for a command that exited unsuccessfully.
type Failed struct {
	status   string
	lastLine string // last non-blank line of standard error
}

func (e *Failed) Error() string {
	if e.lastLine == "" {
		return "the command ended with " + e.status
	}
	return e.lastLine + " (" + e.status + ")"
}

// Wait blocks until all running commands have exited.
func (p *Program) Wait() { p.running.Wait() }

// Run is the task's handler. It runs the command once.
func (p *Program) Run(ctx context.Context, input json.RawMessage) (json.RawMessage, error) {
	p.running.Add(1)
	defer p.running.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	cmd := exec.CommandContext(ctx, p.Path, p.Args...)
	info := sdk.Info(ctx)
	cmd.Env = append(os.Environ(), "FANFOLD_ADDR="+p.Address, "FANFOLD_TLS="+p.Certificates,
		"FANFOLD_JOB="+info.Job, "FANFOLD_TASK="+info.Task, "FANFOLD_KEY="+sdk.Key(ctx),
		fmt.Sprintf("FANFOLD_ATTEMPT=%d", info.Attempt))
	for _, name := range []string{"traceparent", "tracestate"} { // propagate the submitter's trace context
		if value, ok := sdk.Headers(ctx)[name]; ok {
			cmd.Env = append(cmd.Env, strings.ToUpper(name)+"="+value)
		}
	}
	cmd.Stdin = bytes.NewReader(input)
	out := &resultBuffer{full: func() { cancel(errTooLong) }}
	log := &lineWriter{emit: func(line string) {
		sdk.Log(ctx).Info(line)
		sdk.Heartbeat(ctx)
	}}
	cmd.Stdout, cmd.Stderr = out, log
	var canceled atomic.Bool // the command was told to stop
	cmd.WaitDelay = killAfter
	err := runGroup(cmd, func() { canceled.Store(true) }, func() {})
	log.flush()
	switch {
	case canceled.Load() && errors.Is(context.Cause(ctx), errTooLong):
		return nil, sdk.Permanent(errTooLong)
	case canceled.Load():
		return nil, context.Cause(ctx)
	case cmd.ProcessState == nil:
		return nil, fmt.Errorf("cannot start the command: %w", err)
	case cmd.ProcessState.Success():
		return p.result(out.text.Bytes())
	case EndedByShutdown(ctx, cmd.ProcessState):
		return nil, sdk.ErrDraining
	}
	failed := &Failed{status: cmd.ProcessState.String(), lastLine: log.last}
	switch cmd.ProcessState.ExitCode() {
	case Again:
		return nil, sdk.Snooze(p.AgainIn)
	case Never:
		return nil, sdk.Permanent(failed)
	}
	return nil, failed
}

var errTooLong = fmt.Errorf("the command wrote more than %d MiB to standard output, the maximum result size; "+
	"write the data to a file and print its path", maxResult>>20)

// result converts the command's output to the task's result. Empty output becomes null, unless
// p.Text is set. Invalid output is a permanent error, because a retry would repeat work that is
// already done.
func (p *Program) result(out []byte) (json.RawMessage, error) {
	if p.Text {
		if !utf8.Valid(out) {
			return nil, sdk.Permanent(errors.New("the command's output is not valid UTF-8"))
		}
		return json.Marshal(strings.TrimSuffix(strings.TrimSuffix(string(out), "\n"), "\r"))
	}
	if len(bytes.TrimSpace(out)) == 0 {
		return json.RawMessage("null"), nil
	}
	doc, err := userinput.JSON(out)
	if err != nil {
		return nil, sdk.Permanent(fmt.Errorf("the command's output is not valid JSON: %w; start the worker with --text to accept plain text", err))
	}
	return doc, nil
}

// resultBuffer collects standard output. It calls full if the output exceeds maxResult.
type resultBuffer struct {
	text bytes.Buffer
	full func()
}

func (r *resultBuffer) Write(b []byte) (int, error) {
	if r.text.Len()+len(b) > maxResult {
		r.full()
		return len(b), nil // keep draining, so that the command does not block while it is stopped
	}
	return r.text.Write(b)
}

// maxLine is the longest line that the task log keeps. Longer lines are split.
const maxLine = 4 << 10

// lineWriter splits its input into lines and passes each non-blank one to emit.
type lineWriter struct {
	emit    func(string)
	partial []byte
	last    string // the last line passed to emit
}

func (l *lineWriter) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		end := bytes.IndexByte(b, '\n')
		piece := b
		if end >= 0 {
			piece = b[:end]
		}
		if room := maxLine - len(l.partial); len(piece) > room {
			l.partial = append(l.partial, piece[:room]...)
			b = b[room:]
			l.split()
			continue
		}
		l.partial = append(l.partial, piece...)
		b = b[len(piece):]
		if end >= 0 {
			b = b[1:]
			l.flush()
		}
	}
	return n, nil
}

// split emits an overlong line. An incomplete UTF-8 sequence at its end moves to the next line.
func (l *lineWriter) split() {
	whole := len(l.partial)
	for i := whole - 1; i > whole-utf8.UTFMax; i-- {
		if utf8.RuneStart(l.partial[i]) {
			if !utf8.FullRune(l.partial[i:]) {
				whole = i
			}
			break
		}
	}
	torn := append([]byte(nil), l.partial[whole:]...)
	l.partial = l.partial[:whole]
	l.flush()
	l.partial = append(l.partial, torn...)
}

// flush emits the buffered line unless it is blank.
func (l *lineWriter) flush() {
	line := strings.ToValidUTF8(strings.TrimRight(string(l.partial), "\r"), "\uFFFD")
	l.partial = l.partial[:0]
	if strings.TrimSpace(line) != "" {
		l.last = line
		l.emit(line)
	}
}

// RunGroup runs cmd, and kills all processes that it started once it exits or its context is done.
// If the context is done, onCancel is called before the command is signaled. onExit is called after
// the command has exited, but before its remaining descendants are killed.
func RunGroup(cmd *exec.Cmd, onCancel, onExit func()) error { return runGroup(cmd, onCancel, onExit) }
