package simulation

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Runner runs plans in a child process, which it restarts if a plan crashes it. It is not safe for
// concurrent use.
type Runner struct {
	// Command starts a process that calls Serve on its standard input and output.
	Command []string
	// Timeout is the real-time timeout of one plan. The default is 2 minutes.
	Timeout time.Duration

	process *exec.Cmd
	plans   io.WriteCloser
	results *json.Decoder
	stderr  *stderrBuffer
}

// Run runs a plan. A crash or timeout of the child is reported in the Result. An error means that
// the child could not be started, or that ctx is done.
func (r *Runner) Run(ctx context.Context, p Plan) (*Result, error) {
	if r.process == nil {
		if err := r.start(); err != nil {
			return nil, err
		}
	}
	timeout := cmp.Or(r.Timeout, 2*time.Minute)
	type answer struct {
		result *Result
		err    error
	}
	answers := make(chan answer, 1)
	go func() {
		if err := json.NewEncoder(r.plans).Encode(p); err != nil {
			answers <- answer{nil, err}
			return
		}
		var one Result
		err := r.results.Decode(&one)
		answers <- answer{&one, err}
	}()
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	select {
	case a := <-answers:
		if a.err == nil {
			return a.result, nil
		}
		return &Result{Plan: p, Error: "the simulator process exited: " + r.end()}, nil
	case <-limit.C:
		// A hang rarely repeats, so its stacks are the only evidence. Go prints them on SIGQUIT.
		process := r.process.Process
		_ = process.Signal(syscall.SIGQUIT)
		defer time.AfterFunc(10*time.Second, func() { _ = process.Kill() }).Stop()
		<-answers
		r.end()
		return &Result{Plan: p, Error: fmt.Sprintf("the plan did not finish within %v; %s", timeout, r.stderr.save())}, nil
	case <-ctx.Done():
		_ = r.process.Process.Kill()
		<-answers
		r.end()
		return nil, ctx.Err()
	}
}

func (r *Runner) start() (err error) {
	if len(r.Command) == 0 {
		return errors.New("simulation: the runner has no command")
	}
	r.process = exec.Command(r.Command[0], r.Command[1:]...)
	r.process.Env = append(os.Environ(), Environment...)
	r.stderr = &stderrBuffer{}
	r.process.Stderr = r.stderr
	if r.plans, err = r.process.StdinPipe(); err != nil {
		return err
	}
	out, err := r.process.StdoutPipe()
	if err != nil {
		return err
	}
	r.results = json.NewDecoder(out)
	return r.process.Start()
}

// end waits for the child to exit, and returns an excerpt of its standard error.
func (r *Runner) end() string {
	_ = r.process.Wait()
	r.process = nil
	return r.stderr.reason()
}

// Close ends the process.
func (r *Runner) Close() error {
	if r.process == nil {
		return nil
	}
	err := r.plans.Close()
	r.end()
	return err
}

// stderrBuffer keeps about the first maxStderr bytes of the child's standard error.
type stderrBuffer struct{ buf bytes.Buffer }

const maxStderr = 8 << 20

func (t *stderrBuffer) Write(p []byte) (int, error) {
	if t.buf.Len() < maxStderr {
		t.buf.Write(p)
	}
	return len(p), nil
}

// save writes the buffer to a temporary file, and says where it is.
func (t *stderrBuffer) save() string {
	f, err := os.CreateTemp("", "jepsen-lite-stacks-*.txt")
	if err == nil {
		_, err = f.Write(t.buf.Bytes())
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return "its stacks were lost: " + err.Error()
	}
	return "its stacks are in " + f.Name()
}

// reason returns up to 40 lines, starting at the panic or fatal error if there is one.
func (t *stderrBuffer) reason() string {
	text := t.buf.String()
	if i := strings.Index(text, "panic: "); i >= 0 {
		text = text[i:]
	} else if i := strings.Index(text, "fatal error: "); i >= 0 {
		text = text[i:]
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[:min(len(lines), 40)], "\n")
}

// testing/synctest needs a *testing.T, which a program that is not a test can get only from
// testing.Main. That function exits when it is done, so plans run in a child process. The parent
// then also survives a panic or deadlock in a simulated node.

// Serve reads plans from its input, one JSON object per line, and writes a Result for each to its
// output. It never returns: the process exits at the end of the input.
func Serve(in io.Reader, out io.Writer) {
	testing.Init()
	if err := flag.CommandLine.Parse([]string{"-test.timeout=0"}); err != nil {
		panic(err)
	}
	serve := testing.InternalTest{Name: "sim", F: func(t *testing.T) {
		plans, results := json.NewDecoder(bufio.NewReader(in)), json.NewEncoder(out)
		for {
			var p Plan
			if err := plans.Decode(&p); err == io.EOF {
				return
			} else if err != nil {
				t.Fatal(err)
			}
			if err := results.Encode(simulate(t, p, quiet)); err != nil {
				t.Fatal(err)
			}
		}
	}}
	debug.SetGCPercent(400) // a plan makes little garbage, and two collections follow it
	os.Stdout = os.Stderr   // keep package testing's output out of the results
	testing.Main(func(string, string) (bool, error) { return true, nil }, []testing.InternalTest{serve}, nil, nil)
}

// Environment holds the variables for a process that runs plans. They make runs more deterministic:
// one thread, no asynchronous preemption, and a global random source that can be seeded.
var Environment = []string{"GOMAXPROCS=1", "GODEBUG=randseednop=0,asyncpreemptoff=1"}
