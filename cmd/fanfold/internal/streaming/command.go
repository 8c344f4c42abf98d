package streaming

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/shellanalysis"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	killAfter       = 5 * time.Second  // grace period between SIGTERM and SIGKILL
	snoozeDelay     = 10 * time.Second // delay after the exit code exectask.Again
	maxLogLine      = 4 << 10
	commandNotFound = 127 // the shell's exit code for "command not found"
	reportLine      = "reporter:"
	counterLine     = "reporter:counter:"
	statusLine      = "reporter:status:"
)

// runner starts the commands of a job.
type runner struct {
	env      []string
	dir      func(context.Context) (string, error) // returns the working directory; nil means the current one
	showLine func(line string)                     // shows a line of standard error; may be nil
	// ended, if set, is called after each process. An error fails its task.
	ended   func() error
	running *sync.WaitGroup
}

// filter returns a data.Filter that runs command, or nil if command is "". role prefixes its
// errors.
func (r *runner) filter(s *Spec, role, command string) data.Filter {
	if command == "" {
		return nil
	}
	if shellanalysis.IsLine(command) {
		command = shellanalysis.Instrument(command)
	}
	return func(ctx context.Context, in io.Reader, out io.Writer) error {
		r.running.Add(1)
		defer r.running.Done()
		if s.Timeout > 0 {
			limited := &timeout{in: in, out: out}
			in = limited
			out = limited
			var stop func()
			ctx, stop = limited.start(ctx, s.Timeout)
			defer stop()
		}
		err := r.run(ctx, shellanalysis.Args(command), slices.Concat(s.Env, environment(ctx, s, role)), in, &plainText{to: out})
		if r.ended != nil {
			err = cmp.Or(r.ended(), err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", role, err)
		}
		return nil
	}
}

func (r *runner) run(task context.Context, args, env []string, in io.Reader, out io.Writer) (err error) {
	ctx, cancel := context.WithCancel(task)
	defer cancel()
	dir := ""
	if r.dir != nil {
		if dir, err = r.dir(ctx); err != nil {
			return err
		}
	}
	if args, err = shellanalysis.Prepare(dir, args); err != nil {
		return sdk.Permanent(err)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.WaitDelay = dir, slices.Concat(r.env, env), killAfter
	finish, err := shellanalysis.WatchStages(cmd)
	if err != nil {
		return err
	}
	logged := stderrReader{showLine: r.showLine}
	var copyErr error
	startErr, err := withPipes(ctx, cmd, in, func(stdout io.Reader) {
		_, copyErr = io.CopyBuffer(out, stdout, make([]byte, pipeSize/4))
		if copyErr != nil {
			cancel()
		}
	}, func(stderr io.Reader) { logged.read(ctx, stderr) })
	stage := finish()
	if err = cmp.Or(context.Cause(task), err, copyErr); err != nil {
		return err
	}
	if cmd.ProcessState == nil {
		err = fmt.Errorf("cannot start the command: %w", startErr)
		if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			return sdk.Permanent(err)
		}
		return err
	}
	if exectask.EndedByShutdown(ctx, cmd.ProcessState) {
		return sdk.ErrDraining
	}
	return exitError(cmd.ProcessState, stage, logged.last)
}

// compressedStart matches the first bytes of gzip, zstd, xz and bzip2, as text in Latin-1.
var compressedStart = regexp.MustCompile(`^(\x1f\x8b\x08|\x28\xb5\x2f\xfd|\xfd7zXZ\x00|BZh[1-9](1AY&SY|\x17rE8P))`)

// plainText rejects a compressed stream, which would be damaged by being treated as lines.
type plainText struct {
	to   io.Writer
	head []rune
}

func (p *plainText) Write(b []byte) (int, error) {
	const longest = 10
	if len(p.head) < longest {
		for _, c := range b[:min(len(b), longest)] {
			p.head = append(p.head, rune(c))
		}
		if compressedStart.MatchString(string(p.head)) {
			return 0, sdk.Permanent(errors.New("the command prints compressed data instead of lines: use --compress to compress the output"))
		}
	}
	return p.to.Write(b)
}

// exitError returns the task's error for a command that has exited, or nil for success. stage is
// nil unless a pipeline has reported one, and stderr is the last line that the command logged.
func exitError(end *os.ProcessState, stage *shellanalysis.StageError, stderr string) error {
	code, err := end.ExitCode(), errors.New(end.String())
	if code == 0 && stage != nil {
		code, err = stage.Code, stage
	}
	if stderr != "" {
		err = fmt.Errorf("%s (%w)", stderr, err)
	}
	switch code {
	case 0:
		return nil
	case exectask.Again:
		return sdk.Snooze(snoozeDelay)
	case exectask.Never, commandNotFound:
		return sdk.Permanent(err)
	}
	return err
}

// pipeSize is large enough that a command and its task can work for milliseconds without waking
// each other.
const pipeSize = 1 << 20

// withPipes runs cmd with the given standard input. The functions stdout and stderr run
// concurrently and must read their streams to the end. runErr is the error from running the
// command, and err the error from creating the pipes.
func withPipes(ctx context.Context, cmd *exec.Cmd, in io.Reader, stdout, stderr func(io.Reader)) (runErr, err error) {
	var ends [6]*os.File // the read and write ends for each of the three streams
	defer func() {
		for _, end := range ends {
			_ = end.Close()
		}
	}()
	for i := 0; i < len(ends); i += 2 {
		if ends[i], ends[i+1], err = os.Pipe(); err != nil {
			return nil, err
		}
	}
	enlarge(ends[1])
	enlarge(ends[2])
	cmd.Stdin, cmd.Stdout, cmd.Stderr = ends[0], ends[3], ends[5]
	outputs := [2]*outputPipe{{pipe: ends[2]}, {pipe: ends[4]}}
	var copying sync.WaitGroup
	copying.Go(func() {
		// The command need not read all of its input, and the reader records its own errors.
		_, _ = io.Copy(ends[1], in)
		_ = ends[1].Close()
	})
	drained := make(chan struct{})
	copying.Go(func() {
		defer close(drained)
		stdout(outputs[0])
	})
	copying.Go(func() { stderr(outputs[1]) })
	runErr = exectask.RunGroup(cmd, func() {}, func() {
		// As in a shell pipeline, the output ends when its last writer closes it. That may be a
		// child of the command, such as gzip in `tee >(gzip)`.
		_ = ends[3].Close()
		outputs[0].expire()
		select {
		case <-drained:
		case <-ctx.Done():
		}
	})
	for _, i := range []int{0, 1, 3, 5} {
		_ = ends[i].Close()
	}
	for _, o := range outputs {
		o.expire()
	}
	copying.Wait()
	return runErr, nil
}

// outputPipe is a pipe from a command. After the command has exited, a daemon that it has started
// may still hold the pipe open, so reads then have a deadline.
type outputPipe struct {
	pipe   *os.File
	exited atomic.Bool
}

func (o *outputPipe) expire() {
	o.exited.Store(true)
	o.setDeadline()
}

func (o *outputPipe) setDeadline() { _ = o.pipe.SetReadDeadline(time.Now().Add(killAfter)) }

func (o *outputPipe) Read(to []byte) (int, error) {
	if o.exited.Load() {
		o.setDeadline()
	}
	n, err := o.pipe.Read(to)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errors.New("the command has exited, but a process that it started keeps its output open: " +
			"append `| cat` to wait for it, or redirect its output")
	}
	return n, err
}

// stderrReader reads a command's standard error, which carries counter updates and log lines.
type stderrReader struct {
	showLine func(string)
	last     string // the last log line that was not a status line
}

func (d *stderrReader) read(ctx context.Context, stderr io.Reader) {
	lines := bufio.NewReaderSize(stderr, maxLogLine)
	for {
		text, _, err := lines.ReadLine() // a line over maxLogLine is returned in parts
		if err != nil {
			return
		}
		line := strings.ToValidUTF8(string(text), "\uFFFD")
		report := line[max(0, strings.LastIndex(line, reportLine)):] // it may follow a progress bar
		if name, n, ok := parseCounter(report); ok && (report == line || strings.HasSuffix(line, "\r"+report)) {
			data.Count(ctx, name, n)
		} else if strings.TrimSpace(line) != "" {
			sdk.Log(ctx).Info(line)
			if strings.HasPrefix(line, statusLine) {
				continue
			}
			d.last = strings.TrimSpace(line)
			if d.showLine != nil {
				d.showLine(line)
			}
		}
	}
}

// parseCounter parses reporter:counter:GROUP,NAME,AMOUNT as the counter GROUP.NAME. The group is
// optional.
func parseCounter(line string) (name string, n int64, ok bool) {
	rest, ok := strings.CutPrefix(line, counterLine)
	name, amount, found := strings.CutLast(rest, ",")
	if !ok || !found || name == "" {
		return "", 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(amount), 10, 64)
	return strings.Replace(name, ",", ".", 1), n, err == nil
}
