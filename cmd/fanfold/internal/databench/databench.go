// Package databench implements `fanfold bench data`. Each workload runs a single-machine baseline
// and then the equivalent Fanfold map-reduce on the same files, times both, and checks that their
// outputs are equal byte for byte.
package databench

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Config selects the workloads and configures the cluster.
type Config struct {
	Workloads  []string // a subset of Workloads()
	Nodes      int
	Port       int // the first node's port; 0 picks free ports
	Workers    int // number of worker processes, each with one slot
	Rounds     int
	Bytes      int64    // size of each generated input
	Again      int      // number of hard links to the text of "words", for inputs larger than the disk
	Text       string   // directory of real text files
	Dir        string   // directory for all files that the benchmark writes
	WorkerArgs []string // a worker's arguments, without --address
	Kill       string   // what to kill halfway through the map: "", leader, worker or both
	Note       func(format string, args ...any)
}

// Result holds the measurements of one workload in one round.
type Result struct {
	Workload   string  `json:"workload"`
	Bytes      int64   `json:"bytes"`
	Plain      float64 `json:"plain_s"`
	Fanfold    float64 `json:"fanfold_s"`
	PlainCPU   float64 `json:"plain_cpu_s"`
	FanfoldCPU float64 `json:"fanfold_cpu_s"` // workers, nodes and the client together
	Ratio      float64 `json:"ratio"`
	Read       float64 `json:"read_s"` // time for one reader to read and compare all rows
	Rows       int64   `json:"rows"`
	NodeRSS    int64   `json:"node_rss_bytes"`     // peak of the largest node so far; 0 if unknown
	WorkerRSS  int64   `json:"worker_rss_bytes"`   // likewise for workers
	Written    int64   `json:"node_written_bytes"` // growth of the first node's data directory during the job
}

// workload consists of an input, a baseline, and the Fanfold job that is compared with it.
type workload struct {
	name     string
	input    func(*machine) (paths []string, bytes int64, err error)
	baseline func(ctx context.Context, paths []string, out string) error
	run      func(ctx context.Context, m *machine, paths []string) (jobOutput, error)
}

// jobOutput is the result of a Fanfold job. lines writes its rows in the baseline's format, and
// remove deletes it.
type jobOutput struct {
	stored data.Stored
	lines  func(ctx context.Context, to *bufio.Writer) error
	remove func(ctx context.Context) error
}

var workloads = []workload{
	{"words", (*machine).texts, baselineWords, func(ctx context.Context, m *machine, paths []string) (jobOutput, error) {
		t, err := await(ctx, m, words.Workflow, data.Lines(filepath.Dir(paths[0])))
		return wordLines(t), err
	}},
	{"sort", (*machine).records, baselineSort, func(ctx context.Context, m *machine, paths []string) (jobOutput, error) {
		t, err := await(ctx, m, sorted.Workflow, data.Lines(paths[0]))
		return recordLines(t), err
	}},
	{"files", (*machine).files, baselineWords, func(ctx context.Context, m *machine, _ []string) (jobOutput, error) {
		t, err := await(ctx, m, words.Workflow, data.Lines(filepath.Join(m.Dir, "files")))
		return wordLines(t), err
	}},
	{"groups", (*machine).records, baselineGroups, groupsOf},
	{"skew", (*machine).skewed, baselineGroups, groupsOf},
	{"index", (*machine).tree, baselineIndex, func(ctx context.Context, m *machine, _ []string) (jobOutput, error) {
		t, err := await(ctx, m, index.Workflow, data.Files(m.Text+"/**/*.go").And(data.Files(m.Text+"/**/*.txt")))
		return indexLines(t), err
	}},
	ordersIn("csv", data.CSV[order]),
	ordersIn("jsonl", data.JSONLines[order]),
	streamed("stream-words", (*machine).text, streamWords),
	streamed("stream-logs", (*machine).logs, streamLogs),
	streamed("stream-join", (*machine).sales, streamJoin),
}

func groupsOf(ctx context.Context, m *machine, paths []string) (jobOutput, error) {
	t, err := await(ctx, m, groups.Workflow, data.Lines(paths[0]))
	return wordLines(t), err
}

func wordLines(t data.Table[string, int]) jobOutput {
	return outputOf(t, func(to *bufio.Writer, r data.Row[string, int]) {
		_, _ = to.WriteString(r.Key)
		_ = to.WriteByte('\t')
		_, _ = to.WriteString(strconv.Itoa(r.Value))
	})
}

func recordLines(t data.Table[string, struct{}]) jobOutput {
	return outputOf(t, func(to *bufio.Writer, r data.Row[string, struct{}]) { _, _ = to.WriteString(r.Key) })
}

func indexLines(t data.Table[string, []string]) jobOutput {
	return outputOf(t, func(to *bufio.Writer, r data.Row[string, []string]) {
		slices.Sort(r.Value)
		_, _ = to.WriteString(r.Key)
		for _, path := range r.Value {
			_ = to.WriteByte('\t')
			_, _ = to.WriteString(path)
		}
	})
}

// Workloads returns the names of all workloads.
func Workloads() (names []string) {
	for _, w := range workloads {
		names = append(names, w.name)
	}
	return names
}

func await[In, Out any](ctx context.Context, m *machine, w *sdk.Workflow[In, Out], in In) (out Out, err error) {
	job, err := w.Submit(ctx, m.client, in)
	if err != nil {
		return out, err
	}
	killed := make(chan error, 1)
	go func() { killed <- m.killAtHalf(ctx, job.ID()) }()
	out, err = job.Await(ctx)
	return out, errors.Join(err, <-killed)
}

func outputOf[V any](t data.Table[string, V], line func(*bufio.Writer, data.Row[string, V])) jobOutput {
	return jobOutput{t.Stored, func(ctx context.Context, to *bufio.Writer) error {
		for row, err := range t.All(ctx) {
			if err != nil {
				return err
			}
			line(to, row)
			_ = to.WriteByte('\n')
		}
		return to.Flush()
	}, t.Remove}
}

// Run runs the configured workloads. After an error, it also returns the results so far.
func Run(ctx context.Context, config Config) (results []Result, err error) {
	m := &machine{Config: config, generated: map[string]string{}}
	defer func() { err = errors.Join(err, m.stop()) }()
	if err := m.start(ctx); err != nil {
		return nil, err
	}
	for range m.Rounds {
		for _, w := range workloads {
			if !slices.Contains(m.Workloads, w.name) {
				continue
			}
			r, err := m.measure(ctx, &w)
			if errors.Is(err, errNoDuckDB) || errors.Is(err, errNoProgram) {
				m.Note("skipping %s: %v", w.name, err)
				continue
			}
			if err != nil {
				return results, fmt.Errorf("%s: %w", w.name, err)
			}
			results = append(results, r)
		}
	}
	return results, nil
}

func (m *machine) measure(ctx context.Context, w *workload) (r Result, err error) {
	paths, size, err := w.input(m)
	if err != nil {
		return r, err
	}
	r = Result{Workload: w.name, Bytes: size}
	want := filepath.Join(m.Dir, "plain-"+w.name)
	pids := []int{os.Getpid()}
	for _, p := range m.workers {
		pids = append(pids, p.PID())
	}
	for _, n := range m.cluster.Nodes {
		pids = append(pids, n.Process.PID())
	}
	started, used := time.Now(), resourceusage.CPUWithChildren(pids...)
	if err := w.baseline(ctx, paths, want); err != nil {
		return r, err
	}
	r.Plain, r.PlainCPU = time.Since(started).Seconds(), resourceusage.CPUWithChildren(pids...)-used
	runtime.GC() // so that collecting the baseline's garbage does not compete with the workers
	before := child.DirSize(m.cluster.Nodes[0].Data)
	started, used = time.Now(), resourceusage.CPUWithChildren(pids...)
	got, err := w.run(ctx, m, paths)
	if err != nil {
		return r, err
	}
	r.Fanfold, r.FanfoldCPU = time.Since(started).Seconds(), resourceusage.CPUWithChildren(pids...)-used
	if err := m.restartKilled(ctx); err != nil {
		return r, err
	}
	r.Ratio = r.Fanfold / r.Plain
	r.Rows = got.stored.Rows
	r.Written = child.DirSize(m.cluster.Nodes[0].Data) - before
	for _, n := range m.cluster.Nodes {
		r.NodeRSS = max(r.NodeRSS, resourceusage.Memory(n.Process.PID(), resourceusage.PeakRSS))
	}
	for _, p := range m.workers {
		r.WorkerRSS = max(r.WorkerRSS, resourceusage.Memory(p.PID(), resourceusage.PeakRSS))
	}
	m.Note("%s: plain %.2f s, fanfold %.2f s; comparing %d rows", w.name, r.Plain, r.Fanfold, r.Rows)
	started = time.Now()
	if err := compare(ctx, want, got); err != nil {
		return r, err
	}
	r.Read = time.Since(started).Seconds()
	return r, errors.Join(got.remove(ctx), os.Remove(want))
}

// compare checks that the job's output equals the baseline's file want, byte for byte.
func compare(ctx context.Context, want string, got jobOutput) error {
	file, err := os.Open(want)
	if err != nil {
		return err
	}
	defer file.Close()
	c := &comparer{want: bufio.NewReaderSize(file, 1<<20)}
	if err := got.lines(ctx, bufio.NewWriterSize(c, 1<<20)); err != nil {
		return err
	}
	if _, err := c.want.ReadByte(); err != io.EOF {
		return fmt.Errorf("the result ends at byte %d, before the baseline does", c.at)
	}
	return nil
}

// comparer is a writer that fails at the first byte that differs from want.
type comparer struct {
	want *bufio.Reader
	at   int64
	buf  []byte
}

func (c *comparer) Write(got []byte) (int, error) {
	c.buf = append(c.buf[:0], got...)
	n, err := io.ReadFull(c.want, c.buf)
	if err != nil || !bytes.Equal(got, c.buf[:n]) {
		for i := range min(n, len(got)) {
			if got[i] != c.buf[i] {
				return 0, fmt.Errorf("the result differs from the baseline at byte %d: got %.200q, want %.200q",
					c.at+int64(i), got[max(0, i-50):], c.buf[max(0, i-50):n])
			}
		}
		return 0, fmt.Errorf("the result is longer than the baseline, which ends at byte %d", c.at+int64(n))
	}
	c.at += int64(n)
	return n, nil
}
