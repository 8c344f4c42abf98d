//go:build full && unix

package conformance

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
)

// process is a running driver.
type process struct {
	w       *world
	cmd     *exec.Cmd
	log     string
	mayExit atomic.Bool
	exited  chan struct{}
}

func (w *world) command(role string) *exec.Cmd {
	args := slices.Clone(w.driver.command)
	if w.driver.example != nil {
		args = append(args, w.driver.example.write(w))
	}
	cmd := exec.Command(args[0], append(args[1:], role)...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "FANFOLD_") })
	cmd.Env = append(cmd.Env, "PYTHONPATH="+absolute(w.T, *source, "sdk/python"),
		"CONFORMANCE_NAMESPACE="+w.namespace, "CONFORMANCE_PREFIX="+w.prefix, "CONFORMANCE_DIR="+w.dir,
		fmt.Sprint("CONFORMANCE_SLOTS=", w.slots),
		fmt.Sprint("CONFORMANCE_LEASE_MS=", w.lease.Milliseconds()), fmt.Sprint("CONFORMANCE_DRAIN_MS=", w.drain.Milliseconds()))
	for name, value := range w.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// start runs a driver until the scenario ends. An earlier exit fails every wait, unless mayExit.
func (w *world) start(role string, cmd *exec.Cmd, mayExit bool) *process {
	log, err := os.CreateTemp(w.dir, role+"-*.log")
	w.must(err)
	defer log.Close()
	if cmd.Stderr = log; cmd.Stdout == nil {
		cmd.Stdout = log
	}
	p := &process{w: w, cmd: cmd, log: log.Name(), exited: make(chan struct{})}
	p.mayExit.Store(mayExit)
	w.must(cmd.Start())
	go func() {
		_ = cmd.Wait() // ProcessState has the outcome
		if !p.mayExit.Load() {
			w.cancel(fmt.Errorf("the %s has ended with %v", role, cmd.ProcessState))
		}
		close(p.exited)
	}()
	w.Cleanup(func() {
		if !p.hasExited() {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			<-p.exited
		}
		if output := tail(p.log); w.Failed() && output != "" {
			w.Logf("output of the %s %s:\n%s", w.driver.name, role, output)
		}
	})
	return p
}

func (w *world) startWorker() *process { return w.start("worker", w.command("worker"), false) }

func (p *process) signal(s syscall.Signal) { p.w.must(p.cmd.Process.Signal(s)) }

func (p *process) terminate() {
	p.mayExit.Store(true)
	p.signal(syscall.SIGTERM)
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

func (p *process) wantExit(code int) {
	p.w.Helper()
	select {
	case <-p.exited:
	case <-p.w.limited().Done():
		p.w.Fatal("the process does not exit")
	}
	if p.cmd.ProcessState.ExitCode() != code {
		p.w.Errorf("the process has ended with %v, want the exit code %d", p.cmd.ProcessState, code)
	}
}

func tail(file string) string {
	text, _ := os.ReadFile(file) // a missing file has no output
	return strings.ToValidUTF8(string(text[max(0, len(text)-2000):]), "")
}

// request and response are the lines that the suite and a client exchange.
type request struct {
	Op     string            `json:"op"`
	Task   string            `json:"task,omitempty"`
	ID     string            `json:"id,omitempty"`
	Key    string            `json:"key,omitempty"`
	Input  json.RawMessage   `json:"input,omitempty"`
	Inputs []json.RawMessage `json:"inputs,omitempty"`

	DelayMS  int64  `json:"delayMs,omitempty"`
	Priority *int   `json:"priority,omitempty"`
	Cron     string `json:"cron,omitempty"`
}

type response struct {
	ID     string          `json:"id,omitempty"`
	IDs    []string        `json:"ids,omitempty"`
	Result json.RawMessage `json:"result,omitempty"`
	Error  *callError      `json:"error,omitempty"`
}

type callError struct {
	Code    string          `json:"code"`
	Message string          `json:"message"`
	Type    string          `json:"type,omitempty"`
	Details json.RawMessage `json:"details,omitempty"`
}

func (e *callError) Error() string { return e.Code + ": " + e.Message }

type clientProcess struct {
	*process
	stdin io.WriteCloser
	lines chan []byte
}

func (w *world) startClient() *clientProcess {
	cmd := w.command("client")
	stdin, err := cmd.StdinPipe()
	w.must(err)
	stdout, childEnd, err := os.Pipe()
	w.must(err)
	defer childEnd.Close()
	cmd.Stdout = childEnd
	c := &clientProcess{w.start("client", cmd, false), stdin, make(chan []byte, 1)}
	go func() {
		defer stdout.Close()
		for lines := bufio.NewReader(stdout); ; {
			line, err := lines.ReadBytes('\n')
			if err != nil {
				return
			}
			select {
			case c.lines <- line:
			case <-w.ctx.Done():
				return
			}
		}
	}()
	return c
}

func (c *clientProcess) send(q request) {
	_, err := io.WriteString(c.stdin, marshal(q)+"\n")
	c.w.must(err)
}

// receive returns the response to the oldest request, which may be an error.
func (c *clientProcess) receive() (r response) {
	c.w.Helper()
	ctx := c.w.limited()
	select {
	case line := <-c.lines:
		if err := json.Unmarshal(line, &r); err != nil {
			c.w.Fatalf("the client wrote %.200q: %v", line, err)
		}
	case <-ctx.Done():
		c.w.Fatalf("the client does not respond: %v", context.Cause(ctx))
	}
	return r
}

func (c *clientProcess) receiveSuccess() response {
	c.w.Helper()
	r := c.receive()
	if r.Error != nil {
		c.w.Fatalf("the client's call has failed: %.500v", r.Error)
	}
	return r
}

func (c *clientProcess) call(q request) response {
	c.w.Helper()
	c.send(q)
	return c.receiveSuccess()
}

// submit submits a JSON document to one of the scenario's tasks.
func (c *clientProcess) submit(task, input string) string {
	c.w.Helper()
	return c.call(request{Op: "submit", Task: c.w.prefix + "." + task, Input: json.RawMessage(input)}).ID
}

func (c *clientProcess) wantResult(job, want string) {
	c.w.Helper()
	c.send(request{Op: "result", ID: job})
	c.receiveResult(want)
}

func (c *clientProcess) receiveResult(want string) {
	c.w.Helper()
	if got := c.receiveSuccess().Result; !sameJSON(want, string(got)) {
		c.w.Errorf("the client got the result %.200s, want %.200s", got, want)
	}
}

func (c *clientProcess) wantError(q request, code string) *callError {
	c.w.Helper()
	c.send(q)
	r := c.receive()
	if r.Error == nil || r.Error.Code != code {
		c.w.Fatalf("%.200s: the response is %.500s, want the code %s", marshal(q), marshal(r), code)
	}
	return r.Error
}
