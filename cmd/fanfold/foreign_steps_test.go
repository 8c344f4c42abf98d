//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/embedded"
)

// plotTimeout is the deadline of one row, on a machine that may be overloaded.
const plotTimeout = 3 * time.Minute

var quietLogger = slog.New(slog.DiscardHandler)

// startListeningNode starts a cluster, and returns its address.
func startListeningNode(t *testing.T) string {
	ports, err := child.Ports(1)
	if err != nil {
		t.Fatal(err)
	}
	node, err := embedded.Open(t.TempDir(), embedded.Config{Listen: ports[0], Logger: quietLogger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return ports[0]
}

// ownCluster makes $NODE a cluster that no other row uses.
func ownCluster(p *plot) error {
	p.vars["NODE"] = startListeningNode(p.t)
	return nil
}

func newPlot(t *testing.T, production, staging string) *plot {
	ctx, cancel := context.WithTimeout(t.Context(), plotTimeout)
	t.Cleanup(cancel)
	p := &plot{
		t:         t,
		ctx:       ctx,
		dir:       t.TempDir(),
		protected: map[string]string{},
		doomed:    map[string]string{},
		printed:   new(lockedBuffer),
	}
	p.vars = map[string]string{
		"DIR":     p.dir,
		"NODE":    production,
		"STAGING": staging,
		"SPACE":   strings.ToLower(sdk.NewJobID()),
		"CACHE":   ".cache",
	}
	if runtime.GOOS == "darwin" {
		p.vars["CACHE"] = "Library/Caches"
	}
	return p
}

func (p *plot) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *plot) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if p.vars[name] == "" {
			p.t.Errorf("$%s is not set in %q", name, text)
		}
		return p.vars[name]
	})
}

func (p *plot) path(name string) string     { return filepath.Join(p.dir, p.expand(name)) }
func (p *plot) relative(path string) string { return strings.TrimPrefix(path, p.dir+"/") }

// mentions reports whether a message contains text outside the row's directory, whose name
// contains that of the row.
func (p *plot) mentions(message, text string) bool {
	return strings.Contains(strings.ReplaceAll(message, p.dir, ""), text)
}

// plotStep is something that the user does.
type plotStep func(*plot) error

func (p *plot) do(steps []plotStep) error {
	for _, step := range steps {
		if err := step(p); err != nil {
			return err
		}
	}
	return nil
}

// commandLine is a command that runs until it is done or ctx ends.
type commandLine func(ctx context.Context, p *plot) error

func (p *plot) arguments(line string) []string {
	args := strings.Fields(line)
	for i := range args {
		args[i] = p.expand(args[i])
	}
	return args
}

// inProcess is a command that runs in the test's process, which is cheap. Its paths need $DIR.
func inProcess(line string) commandLine {
	return func(ctx context.Context, p *plot) error {
		var stderr lockedBuffer
		if code := run(ctx, p.arguments(line), strings.NewReader(""), io.Discard, &stderr); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, stderr.String())
		}
		return nil
	}
}

// inChild is a command that reads or changes the state of its process. The row's directory is its
// working directory, its home, its temporary directory and the root of bucket://.
func inChild(line string, env ...string) commandLine {
	return func(ctx context.Context, p *plot) error {
		cmd := exec.CommandContext(ctx, "fanfold", p.arguments(line)...)
		cmd.Dir = p.dir
		cmd.Env = append(os.Environ(), "HOME="+p.dir, "TMPDIR="+p.dir, "GOGC=400", "GOMAXPROCS=1")
		cmd.Env = append(cmd.Env, p.arguments(strings.Join(env, " "))...)
		cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
		cmd.WaitDelay = time.Minute
		var stderr bytes.Buffer
		cmd.Stdout = p.printed
		cmd.Stderr = io.MultiWriter(&stderr, p.printed)
		if err := cmd.Run(); err != nil && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("%w: %s", err, &stderr)
		}
		return nil
	}
}

type lockedBuffer struct {
	mu     sync.Mutex
	buffer bytes.Buffer
}

func (b *lockedBuffer) Write(text []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(text)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}

// toEnd runs the command until it exits. A shared node serves one backup at a time, so a command
// that meets another row's backup is repeated.
func (c commandLine) toEnd(p *plot) error {
	for {
		err := c(p.ctx, p)
		if err == nil || !strings.Contains(err.Error(), "another backup of this node is in progress") {
			return err
		}
		select {
		case <-p.ctx.Done():
			return err
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// toFailure runs a command that must fail.
func (c commandLine) toFailure(p *plot) error {
	if c.toEnd(p) == nil {
		return errors.New("the command succeeded")
	}
	return nil
}

// start runs the command until reached is true, and returns functions that interrupt it and that
// wait for its end.
func (c commandLine) start(p *plot, reached func(*plot) bool) (interrupt func(), wait func() error, err error) {
	ctx, interrupt := context.WithCancel(p.ctx)
	ended := make(chan struct{})
	var result error
	own := *p // later steps change the variables
	own.vars = maps.Clone(p.vars)
	go func() {
		defer close(ended)
		result = c(ctx, &own)
	}()
	wait = func() error {
		<-ended
		return result
	}
	p.t.Cleanup(func() { <-ended }) // the test's context has ended by then
	for !reached(p) {
		select {
		case <-ended:
			return interrupt, wait, errors.Join(errors.New("the command ended early"), result, ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
	}
	return interrupt, wait, nil
}

// until runs the command until reached is true, and then interrupts it.
func (c commandLine) until(reached func(*plot) bool) plotStep {
	return func(p *plot) error {
		interrupt, wait, err := c.start(p, reached)
		interrupt()
		if err != nil {
			return err
		}
		return wait()
	}
}

// leftRunning starts the command, and returns once a file matches pattern. finishRunning waits for
// its end.
func (c commandLine) leftRunning(pattern string) plotStep {
	return func(p *plot) error {
		_, wait, err := c.start(p, func(p *plot) bool { return len(p.glob(pattern)) > 0 })
		p.finish = func(*plot) error { return wait() }
		return err
	}
}

func finishRunning(p *plot) error { return p.finish(p) }

// during runs the command for as long as step takes.
func (c commandLine) during(step plotStep) plotStep {
	return func(p *plot) error {
		interrupt, wait, _ := c.start(p, func(*plot) bool { return true })
		err := step(p)
		interrupt()
		return errors.Join(err, wait())
	}
}

// pickPorts sets $API and $RAFT, once.
func (p *plot) pickPorts() {
	if p.vars["API"] == "" {
		ports, err := devPorts()
		p.must(err)
		p.vars["API"] = ports[0]
		p.vars["RAFT"] = ports[1]
	}
}

// untilItPrints runs a child, which listens on $API and $RAFT, until it prints text or
// changes a file of the user's.
func (c commandLine) untilItPrints(text string) plotStep {
	return func(p *plot) error {
		p.pickPorts()
		p.printed = new(lockedBuffer)
		return c.until(func(p *plot) bool {
			return p.mentions(p.printed.String(), text) || len(p.harmed()) > 0
		})(p)
	}
}

// untilReady runs a node, which listens on $API and $RAFT, until it is ready.
func (c commandLine) untilReady(p *plot) error {
	p.pickPorts()
	return c.until(func(p *plot) bool {
		request, err := http.NewRequestWithContext(p.ctx, http.MethodGet, p.expand("http://$API/readyz"), nil)
		p.must(err)
		request.Close = true
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})(p)
}

func ownFilesAreGone(p *plot) bool { return len(p.leftOver()) == 0 }

// leftovers creates old files under names that Fanfold writes.
func leftovers(names ...string) plotStep {
	return func(p *plot) error {
		for _, name := range names {
			p.write(p.path(name))
		}
		return nil
	}
}

// eachMatch returns a step that calls do for Fanfold's files that match pattern.
func eachMatch(pattern string, do func(p *plot, path string)) plotStep {
	return func(p *plot) error {
		for _, path := range p.ownFiles(pattern) {
			do(p, path)
		}
		return nil
	}
}

// adopted declares that files which Fanfold wrote now belong to the user or to another cluster.
func adopted(pattern string) plotStep { return eachMatch(pattern, (*plot).protect) }

func aged(pattern string) plotStep { return eachMatch(pattern, (*plot).age) }

// named sets a variable to the name of the file that matches pattern.
func named(variable, pattern string) plotStep {
	return eachMatch(pattern, func(p *plot, path string) { p.vars[variable] = p.relative(path) })
}

func moved(from, to string) plotStep {
	return func(p *plot) error { return os.Rename(p.path(from), p.path(to)) }
}

func removed(name string) plotStep {
	return func(p *plot) error { return os.RemoveAll(p.path(name)) }
}

// openEmbedded runs a node, and submits a job so that the node has a history to save.
func openEmbedded(p *plot) error {
	node, err := embedded.Open(p.path("data"), embedded.Config{Logger: quietLogger})
	if err != nil {
		return err
	}
	_, err = sdk.Declare[int, int]("task").Submit(p.ctx, node.Client(), 1)
	return errors.Join(err, node.Close())
}

// client returns a client of the shared cluster, in the row's namespace.
func (p *plot) client() *sdk.Client {
	client, err := sdk.NewClient(sdk.ClientConfig{
		Addresses: []string{p.vars["NODE"]},
		Namespace: p.vars["SPACE"],
		Logger:    quietLogger,
	})
	p.must(err)
	p.t.Cleanup(func() { client.Close() })
	return client
}

// work runs a worker until the row ends or stop is called.
func (p *plot) work(client *sdk.Client, units ...sdk.Registrable) (stop func()) {
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(units...)
	ctx, cancel := context.WithCancel(p.ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

// lineCount returns a map-reduce whose mapper calls pause.
func lineCount(pause func(context.Context)) *data.Reduction[string, string, int, int] {
	return data.MapReduce("lines",
		func(ctx context.Context, line string, emit func(string, int)) error {
			pause(ctx)
			emit(line, 1)
			return nil
		},
		func(_ context.Context, _ string, ones iter.Seq[int]) (n int, _ error) {
			for range ones {
				n++
			}
			return n, nil
		})
}

var countLines = lineCount(func(context.Context) {})

// input returns the input of a map-reduce.
func (p *plot) input() data.Source[string] {
	path := p.elsewhere()
	p.write(path)
	p.protect(path)
	return data.Lines(path)
}

// withTable runs a map-reduce, and sets $JOB and $STEP to its directories. finishRunning then calls
// use with the job's table.
func withTable(use func(p *plot, job string, table data.Table[string, int]) error) plotStep {
	return func(p *plot) error {
		client := p.client()
		defer p.work(client, countLines)()
		job, err := countLines.Submit(p.ctx, client, p.input())
		p.must(err)
		table, err := job.Await(p.ctx)
		p.must(err)
		p.vars["JOB"] = "store/jobs/" + job.ID()
		p.vars["STEP"] = filepath.Join("store", table.Dir)
		p.finish = func(p *plot) error { return use(p, job.ID(), table) }
		return nil
	}
}

func purgeAndSweep(p *plot, job string, _ data.Table[string, int]) error {
	client := p.client()
	p.must(client.Purge(p.ctx, job))
	return data.Sweep(p.ctx, client)
}

func removeTable(p *plot, _ string, table data.Table[string, int]) error { return table.Remove(p.ctx) }

func writeTable(p *plot, _ string, table data.Table[string, int]) error {
	_, err := table.Write(p.ctx, p.path("out"), data.AsCSV)
	return err
}

func forgetTheCluster(p *plot, _ string, _ data.Table[string, int]) error {
	known, err := p.client().KnownJobs(p.ctx)
	p.must(err)
	return data.Forget(p.ctx, known.GetClusterId())
}

func runWritten(p *plot) error {
	client := p.client()
	written := countLines.Written(data.AsCSV)
	defer p.work(client, written)()
	job, err := written.Submit(p.ctx, client, p.input().To(p.path("out")))
	p.must(err)
	_, err = job.Await(p.ctx)
	return err
}

// pausedInMapper starts a map-reduce, and returns while its mapper runs.
func pausedInMapper(p *plot) error {
	mapping := make(chan struct{})
	resume := make(chan struct{})
	signal := sync.OnceFunc(func() { close(mapping) })
	paused := lineCount(func(ctx context.Context) {
		signal()
		select {
		case <-resume:
		case <-p.ctx.Done():
		}
	})
	client := p.client()
	p.work(client, paused)
	job, err := paused.Submit(p.ctx, client, p.input())
	p.must(err)
	p.finish = func(p *plot) error {
		close(resume)
		_, err := job.Await(p.ctx)
		return err
	}
	select {
	case <-mapping:
		return nil
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// restoredCopy restores a backup that has an unfinished map-reduce, which the original cluster then
// finishes. finishRunning runs the job in the copy too, and purges it there.
func restoredCopy(p *plot) error {
	client := p.client()
	input := p.input()
	submit := func(client *sdk.Client) *sdk.Job[data.Table[string, int]] {
		job, err := countLines.Submit(p.ctx, client, input, sdk.JobKey("drill"))
		p.must(err)
		return job
	}
	original := submit(client)
	p.must(inProcess("backup $DIR/drill.backup --address $NODE").toEnd(p))
	p.must(inProcess("restore $DIR/drill.backup --id n1 --data $DIR/copy").toEnd(p))
	p.must(inProcess("cluster resume --data $DIR/copy --yes").toEnd(p))
	defer p.work(client, countLines)()
	_, err := original.Await(p.ctx)
	p.finish = func(p *plot) error {
		node, err := embedded.Open(p.path("copy"), embedded.Config{
			Logger: quietLogger,
			Client: sdk.ClientConfig{Namespace: p.vars["SPACE"]},
		})
		p.must(err)
		defer node.Close()
		defer p.work(node.Client(), countLines)()
		if _, err := submit(node.Client()).Await(p.ctx); err != nil {
			return err
		}
		p.must(node.Client().Purge(p.ctx, original.ID()))
		return data.Sweep(p.ctx, node.Client())
	}
	return err
}

// largeValue offloads a new value to the store, which also deletes the expired ones.
func largeValue(p *plot) error {
	codec := &data.LargeValues{Above: 1}
	_, err := codec.Encode([]byte(`"`+sdk.NewJobID()+`"`), nil)
	return err
}

// cachedResult opens a cache, which evicts the expired results, and adds a new result.
func cachedResult(p *plot) error {
	store, err := data.Open(p.path("store"))
	p.must(err)
	shelf, err := data.OpenShelf(p.ctx, store, "thumbnails", data.Reuse{Version: "1"})
	if err != nil {
		return err
	}
	return shelf.Put(p.ctx, sdk.NewJobID(), "note")
}
