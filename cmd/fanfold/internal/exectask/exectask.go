// Package exectask makes a task of a command: its input on standard input, its result on standard output, its log on standard error.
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

// What a command ends with to say more than that it has failed. They are EX_TEMPFAIL and EX_DATAERR of sysexits.h.
const (
	Again = 75 // not now: the task runs again later, and nothing is counted
	Never = 65 // no other attempt would do better
)

const (
	resultMax = 64 << 20        // as the SDK's
	killAfter = 5 * time.Second // of a command that was asked to end
)

// Program is a command that runs tasks. All of it is its owner's choice: of a task, nothing is in its arguments.
type Program struct {
	Path         string
	Args         []string
	Text         bool          // its output is a text and no JSON
	AgainIn      time.Duration // after Again
	Address      string        // of the cluster, for commands that ask it themselves
	Certificates string        // folder, for the same; "": none

	running sync.WaitGroup
}

// Failed is a command that ended with another code than 0.
type Failed struct {
	how  string
	last string // that it wrote to standard error
}

func (e *Failed) Error() string {
	if e.last == "" {
		return "the command ended with " + e.how
	}
	return e.last + " (" + e.how + ")"
}

// Wait returns when no command runs any more.
func (p *Program) Wait() { p.running.Wait() }

// Run is the task's function.
func (p *Program) Run(ctx context.Context, input json.RawMessage) (json.RawMessage, error) {
	p.running.Add(1)
	defer p.running.Done()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	cmd := exec.CommandContext(ctx, p.Path, p.Args...)
	info := sdk.Info(ctx)
	cmd.Env = append(os.Environ(), "FANFOLD_ADDR="+p.Address, "FANFOLD_TLS="+p.Certificates, "FANFOLD_JOB="+info.Job, "FANFOLD_TASK="+info.Task, "FANFOLD_KEY="+sdk.Key(ctx),
		fmt.Sprintf("FANFOLD_ATTEMPT=%d", info.Attempt))
	for _, name := range []string{"traceparent", "tracestate"} { // the submitter's trace, for the command to go on with
		if value, ok := sdk.Headers(ctx)[name]; ok {
			cmd.Env = append(cmd.Env, strings.ToUpper(name)+"="+value)
		}
	}
	cmd.Stdin = bytes.NewReader(input)
	out := &result{full: func() { cancel(errTooLong) }}
	log := &lines{say: func(line string) {
		sdk.Log(ctx).Info(line)
		sdk.Heartbeat(ctx)
	}}
	cmd.Stdout, cmd.Stderr = out, log
	var told atomic.Bool // to end
	cmd.WaitDelay = killAfter
	err := runGroup(cmd, func() { told.Store(true) }, func() {})
	log.end()
	switch {
	case told.Load() && errors.Is(context.Cause(ctx), errTooLong):
		return nil, sdk.Permanent(errTooLong)
	case told.Load():
		return nil, context.Cause(ctx)
	case cmd.ProcessState == nil:
		return nil, fmt.Errorf("cannot start the command: %w", err)
	case cmd.ProcessState.Success():
		return p.result(out.text.Bytes())
	}
	failed := &Failed{how: cmd.ProcessState.String(), last: log.last}
	switch cmd.ProcessState.ExitCode() {
	case Again:
		return nil, sdk.Snooze(p.AgainIn)
	case Never:
		return nil, sdk.Permanent(failed)
	}
	return nil, failed
}

var errTooLong = fmt.Errorf("the command wrote more than %d MiB to standard output, the maximum result size; "+
	"write the data to a file and print its path", resultMax>>20)

// result is what the command has written. Nothing at all is null. The work is done, so what is no JSON does not make another attempt.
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

// result takes standard output, as much as a result may have.
type result struct {
	text bytes.Buffer
	full func()
}

func (r *result) Write(b []byte) (int, error) {
	if r.text.Len()+len(b) > resultMax {
		r.full()
		return len(b), nil // the command is being ended, and must not hang until then
	}
	return r.text.Write(b)
}

// lineMax is where a line is cut in two: the log keeps no longer ones.
const lineMax = 4 << 10

// lines cuts what is written into lines.
type lines struct {
	say  func(string)
	rest []byte
	last string // that was not blank
}

func (l *lines) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		end := bytes.IndexByte(b, '\n')
		piece := b
		if end >= 0 {
			piece = b[:end]
		}
		if room := lineMax - len(l.rest); len(piece) > room {
			l.rest = append(l.rest, piece[:room]...)
			b = b[room:]
			l.cut()
			continue
		}
		l.rest = append(l.rest, piece...)
		b = b[len(piece):]
		if end >= 0 {
			b = b[1:]
			l.end()
		}
	}
	return n, nil
}

// cut ends a line that is too long, before a character that would be torn.
func (l *lines) cut() {
	whole := len(l.rest)
	for i := whole - 1; i > whole-utf8.UTFMax; i-- {
		if utf8.RuneStart(l.rest[i]) {
			if !utf8.FullRune(l.rest[i:]) {
				whole = i
			}
			break
		}
	}
	torn := append([]byte(nil), l.rest[whole:]...)
	l.rest = l.rest[:whole]
	l.end()
	l.rest = append(l.rest, torn...)
}

// end says the line that is there, if it is one.
func (l *lines) end() {
	line := strings.ToValidUTF8(strings.TrimRight(string(l.rest), "\r"), "\uFFFD")
	l.rest = l.rest[:0]
	if strings.TrimSpace(line) != "" {
		l.last = line
		l.say(line)
	}
}
