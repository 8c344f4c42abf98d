//go:build full && linux

package exhaustiontest

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
)

var fanfold = flag.String("fanfold", "", "the binary to test; the tests skip without it")

const (
	insideEnv = "FANFOLD_SHORTAGE_INSIDE"
	// testTimeout ends a test that makes no progress. It is generous, for starved machines.
	testTimeout = 8 * time.Minute
)

// TestMain runs the tests again in a mount namespace, so that their disks vanish with them.
func TestMain(m *testing.M) {
	flag.Parse()
	switch {
	case *fanfold == "":
		fmt.Println("skipped: the tests need -fanfold")
		return
	case os.Getenv(insideEnv) != "":
		os.Exit(m.Run())
	}
	inside := exec.Command(os.Args[0], os.Args[1:]...)
	inside.Env = append(os.Environ(), insideEnv+"=1")
	inside.Stdout, inside.Stderr = os.Stdout, os.Stderr
	inside.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if err := inside.Run(); err != nil {
		fmt.Println("the tests failed, or need to run as root:", err)
		os.Exit(1)
	}
}

// site is a cluster of three nodes. Its context ends when one of them exits by itself.
type site struct {
	t     *testing.T
	ctx   context.Context
	fail  context.CancelCauseFunc
	nodes []*node
	peers []child.Node
}

type node struct {
	child.Node
	// limit is a shell command that limits the process before it becomes the node.
	limit   string
	process *os.Process
	kill    func()
}

func newSite(t *testing.T) *site {
	ports, err := child.Ports(6)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	s := &site{t: t, peers: child.Layout(t.TempDir(), ports)}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	for _, p := range s.peers {
		check(t, os.Mkdir(p.Data, 0o700))
		s.nodes = append(s.nodes, &node{Node: p, limit: "true"})
	}
	t.Cleanup(func() {
		for _, n := range s.nodes {
			if log, _ := os.ReadFile(n.Log); t.Failed() {
				t.Logf("the end of the log of %s:\n%s", n.ID, log[max(0, len(log)-3000):])
			}
		}
	})
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// check fails the test on an error, and names a node's exit as the likely cause.
func (s *site) check(err error) {
	s.t.Helper()
	if cause := context.Cause(s.ctx); cause != nil {
		s.logUnfinished()
		s.t.Fatalf("%v (then: %v)", cause, err)
	}
	check(s.t, err)
}

// logUnfinished logs the jobs that are still running, which tells a stuck job from a lost response.
func (s *site) logUnfinished() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for _, args := range [][]string{{"job", "list", "--state", "RUNNING"}, {"worker", "list"}, {"doctor"}} {
		out, _ := s.commandUntil(ctx, args...) // the output has the error
		s.t.Logf("fanfold %v:\n%s", args, out)
	}
}

// start starts nodes as a service manager would, and waits until they are ready.
func (s *site) start(nodes ...*node) {
	s.t.Helper()
	s.launch(nodes...)
	s.awaitReady(nodes...)
}

func (s *site) launch(nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		args := child.Cluster{Command: []string{"-c", n.limit + ` && exec "$0" "$@"`, *fanfold, "server"}, Peers: s.peers}.
			Args(n.Node)
		log, err := os.OpenFile(n.Log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		s.check(err)
		ctx, kill := context.WithCancel(context.Background())
		cmd := exec.CommandContext(ctx, "sh", args...)
		cmd.Stdout, cmd.Stderr = log, log
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		err = cmd.Start()
		_ = log.Close()
		ended := make(chan struct{})
		n.process, n.kill = cmd.Process, func() { kill(); <-ended }
		s.check(err)
		go func() {
			defer close(ended)
			if err := cmd.Wait(); ctx.Err() == nil {
				s.fail(fmt.Errorf("node %s exited: %v", n.ID, err))
			}
		}()
		s.t.Cleanup(n.kill)
	}
}

func (s *site) awaitReady(nodes ...*node) {
	s.t.Helper()
	for _, n := range nodes {
		s.until(n.ID+" is ready", func() bool { return s.get(n, "/readyz") == "ok\n" })
	}
}

func (s *site) until(what string, holds func() bool) {
	s.t.Helper()
	for began := time.Now(); ; {
		if holds() {
			s.t.Logf("%s (%.1f s)", what, time.Since(began).Seconds())
			return
		}
		select {
		case <-s.ctx.Done():
			s.t.Fatalf("waiting until %s: %v", what, context.Cause(s.ctx))
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// each calls f for the numbers below n, several at a time.
func (s *site) each(n int, f func(i int) error) {
	s.t.Helper()
	var g errgroup.Group
	g.SetLimit(16)
	for i := range n {
		g.Go(func() error { return f(i) })
	}
	s.check(g.Wait())
}

// get returns the body of a response, or "". It uses a new connection, as a probe does.
func (s *site) get(n *node, path string) string {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := client.Get("http://" + n.API + path)
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return string(body)
}

// metric returns the sum of a node's series of a metric.
func (s *site) metric(n *node, name string) (sum float64) {
	for line := range strings.Lines(s.get(n, "/metrics")) {
		if f := strings.Fields(line); len(f) > 1 && (f[0] == "fanfold_"+name || strings.HasPrefix(line, "fanfold_"+name+"{")) {
			value, _ := strconv.ParseFloat(f[len(f)-1], 64)
			sum += value
		}
	}
	return sum
}

func (s *site) leader() *node {
	s.t.Helper()
	var leader *node
	s.until("there is a leader", func() bool {
		for _, n := range s.nodes {
			if s.metric(n, "node_leads") == 1 {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

func (s *site) addresses() (all []string) {
	for _, n := range s.nodes {
		all = append(all, n.API)
	}
	return all
}

// command runs the command line against the cluster's normal addresses.
func (s *site) command(args ...string) (string, error) { return s.commandUntil(s.ctx, args...) }

func (s *site) commandUntil(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, *fanfold, args...)
	cmd.Env = append(os.Environ(), "FANFOLD_ADDR="+strings.Join(s.addresses(), ","))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run runs a command that must succeed.
func (s *site) run(args ...string) {
	s.t.Helper()
	if out, err := s.command(args...); err != nil {
		s.check(fmt.Errorf("fanfold %v: %w\n%s", args, err, out))
	}
}

// shows runs a command until its output has the given text.
func (s *site) shows(text string, args ...string) {
	s.t.Helper()
	s.until(fmt.Sprintf("%s shows %q", args[0], text), func() bool {
		out, _ := s.command(args...)
		return strings.Contains(out, text)
	})
}

// client returns a client with connections of its own.
func (s *site) client() *sdk.Client {
	s.t.Helper()
	c, err := sdk.NewClient(sdk.ClientConfig{Addresses: s.addresses(), Logger: slog.New(slog.DiscardHandler)})
	s.check(err)
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// work runs a worker until the test ends.
func (s *site) work(cfg sdk.WorkerConfig, tasks ...sdk.Registrable) {
	cfg.DrainTimeout = time.Millisecond
	w := sdk.NewWorker(s.client(), cfg)
	w.Register(tasks...)
	go func() {
		if err := w.Run(s.ctx); s.ctx.Err() == nil {
			s.fail(fmt.Errorf("a worker stopped: %v", err))
		}
	}()
}
