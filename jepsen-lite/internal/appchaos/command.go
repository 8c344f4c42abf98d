package appchaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const (
	// stopGrace is the time between SIGTERM and SIGKILL. It is Docker's default.
	stopGrace = 10 * time.Second
	// outputTail is how much of a command's output an error quotes.
	outputTail = 1 << 10
	// searchedOutput is how much of the check's output is searched for jobs.
	searchedOutput = 64 << 10
)

// command is a user's shell command and all that it starts. Signals go to the whole process group,
// because the worker is usually a child of `go run`, npm or a script.
type command struct {
	name, log string
	cmd       *exec.Cmd
	pid       int           // also of its process group
	done      chan struct{} // closed when every process that has its output has ended
	err       error         // valid after done
	ended     time.Time     // likewise
}

func (r *run) startCommand(name, line string) (*command, error) {
	c := &command{name: name, log: filepath.Join(r.Dir, name+".log"), cmd: shell(line), done: make(chan struct{})}
	log, err := os.OpenFile(c.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	output := struct{ io.Writer }{log} // not a file, so that Wait waits for the end of a pipe
	c.cmd.Stdout, c.cmd.Stderr = output, output
	// The user's shell may be set up for a real cluster, and for the data store of that.
	c.cmd.Env = append(os.Environ(), "FANFOLD_CONTEXT=", "FANFOLD_TLS=", "FANFOLD_TOKEN=", "FANFOLD_WORKER_TOKEN=",
		"FANFOLD_ADDR="+strings.Join(r.site.Addresses(), ","), "FANFOLD_DATA="+filepath.Join(r.Dir, "data"), "FANFOLD_CHAOS_DIR="+r.appDir())
	if err := c.cmd.Start(); err != nil {
		_ = log.Close()
		return nil, err
	}
	c.pid = c.cmd.Process.Pid
	go func() {
		defer close(c.done)
		defer log.Close()
		c.err = c.cmd.Wait()
		c.ended = time.Now()
	}()
	return c, nil
}

func (c *command) running() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

func (c *command) wait(ctx context.Context, limit time.Duration) (ended bool) {
	select {
	case <-c.done:
	case <-ctx.Done():
	case <-time.After(limit):
	}
	return !c.running()
}

func (c *command) kill() {
	c.signal(signalKill)
	c.wait(context.Background(), time.Second) // a process that has left the group may keep the pipe
}

func (c *command) stop() {
	c.signal(signalTerminate)
	c.wait(context.Background(), stopGrace)
	c.kill()
}

// failure describes the exit of a command that has ended.
func (c *command) failure() string {
	return fmt.Sprintf("%s ended with %v: %s", c.name, c.cmd.ProcessState, c.tail(outputTail))
}

// tail returns at most the last n bytes of the output. It starts at a line, or at a word if that line
// is long, because half of a number would name another job.
func (c *command) tail(n int) string {
	output, _ := os.ReadFile(c.log)
	text := strings.TrimSpace(string(output))
	if len(text) > n {
		text = text[len(text)-n:]
		start := strings.IndexByte(text[:n/4], '\n')
		if start < 0 {
			start = strings.IndexAny(text[:n/4], " ,")
		}
		text = text[start+1:]
	}
	return strings.ToValidUTF8(text, "")
}

// plainProgram matches a command line whose first word the shell takes as it stands.
var plainProgram = regexp.MustCompile(`^\s*([\w./+-]+)(\s|$)`)

// missingProgram returns the program that a command line starts with, if the shell cannot find it.
// It runs nothing of the line.
func missingProgram(line string) (program string, missing bool) {
	match := plainProgram.FindStringSubmatch(line)
	if match == nil {
		return "", false
	}
	program = match[1]
	if strings.Contains(program, "/") {
		_, err := exec.LookPath(program)
		return program, err != nil
	}
	// Only the shell knows its keywords and built-in commands.
	var notFound *exec.ExitError
	return program, errors.As(shell("command -v -- "+program).Run(), &notFound)
}
