// Package bench implements `fanfold bench`, which measures a cluster on this machine. The nodes are
// separate processes, with fresh data for every workload. The client and the worker run in this
// process, so that their CPU time can be separated from that of the nodes.
//
// [Run] measures these workloads. The project runs submit, drain, latency, chain and map against
// other engines too.
//
//	submit      64 clients submit single tasks while no worker runs; then batches of 1,000
//	drain       the time to finish 20,000 queued tasks and store their results
//	latency     500 tasks, one at a time, from submit to result; then 200 tasks/s
//	chain       200 concurrent chains of 10 steps; 64 clients that each await one; a single chain
//	functions   2,000 durable functions of 10 steps against as many graphs; then 200 of 10 calls
//	map         a map of 1,000 items and its fold; then one of 10,000
//	results     500 awaited tasks that each return 100 kB, as a string and as a struct
//	signals     a job that continues as new for each signal: 1,000 queued, then 3,000 live
//	features    drains with limits, priorities, partitions and unique keys, against a plain one
//	fleet       256 separate clients submit 1 KB, and 125 workers run tasks of 20 ms, while jobs expire
//	steady      the same jobs from 256 goroutines that share one client, which batches their calls
//	neighbours  latency in one namespace, alone and while another floods the cluster in 4 ways
//	failover    500 tasks/s while the leader is stopped, killed and frozen, five times each
//	backlog     drain rate and memory with 10,000 and with 1,000,000 queued tasks
//
// A workload that takes less than seconds runs once to warm up, and is then repeated for a part of
// [Config.Span]. Its figures are the medians of the repetitions. [Config.Against] compares the nodes
// of two binaries; see compare.go.
//
// [RunCurves] measures a workload at many sizes; see curves.go.
//
// By default each task has a JSON payload of 200 bytes, and its handler only returns a small
// result.
package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
)

// Config selects the workloads and configures the cluster.
type Config struct {
	// Workloads lists the workloads to run, in order; see [Workloads].
	Workloads []string
	// Nodes is the number of node processes.
	Nodes int
	// Tasks is the number of tasks for drain (default 20,000), features (default 10,000) and
	// backlog (default 1,000,000).
	Tasks int
	// Payload is the size of a task's input, in bytes of JSON.
	Payload int
	// Clients is how many goroutines submit, and how many tasks the worker runs at once.
	Clients int
	// Span is how long single submissions are measured. Other figures get a part of it.
	Span time.Duration
	// Against is the path of another binary, whose nodes are measured in turn with this one's.
	Against string
	// Rounds limits how often each binary runs each workload, if Against is set.
	Rounds int
	// Dir is the data directory. Each workload gets a temporary subdirectory.
	Dir string
	// TLS enables mutual TLS for nodes and clients.
	TLS bool
	// Via routes all clients and workers through "follower", or through an "http" load balancer.
	Via string
	// RTT is a round-trip delay that a proxy adds to every connection, between nodes and from
	// clients.
	RTT time.Duration
	// NodeArgs are added to the command line of every node.
	NodeArgs []string
	// Note prints a progress message.
	Note func(format string, args ...any)

	executable string // of the nodes; "" is this binary
}

// Report holds the results of a run and the conditions under which it ran.
type Report struct {
	Version string   `json:"version"`
	System  string   `json:"system"`
	CPUs    int      `json:"cpus"`
	Nodes   int      `json:"nodes"`
	TLS     bool     `json:"tls,omitempty"`
	Payload int      `json:"payload_bytes"`
	Clients int      `json:"clients"`
	Against string   `json:"against,omitempty"`
	Started string   `json:"started"`
	Fsync   float64  `json:"fsync_ms"` // median of 50 fsyncs in Dir
	Results []Result `json:"results"`
}

// Result holds the measurements of one workload.
type Result struct {
	Workload string  `json:"workload"`
	Values   []Value `json:"values"`
	// ServerCPU and ClientCPU are the CPU seconds used during the workload, or negative if unknown.
	ServerCPU float64 `json:"server_cpu_seconds"`
	ClientCPU float64 `json:"client_cpu_seconds"`
	// ServerRSS is the peak resident size of the largest node in bytes, or negative if unknown.
	ServerRSS int64 `json:"server_max_rss_bytes"`
	// Comparisons has an element for each of Values, if Config.Against is set.
	Comparisons []Comparison `json:"comparisons,omitempty"`
	// Rounds is how many rounds the comparisons needed.
	Rounds int `json:"rounds,omitempty"`
}

// Value is one measurement.
type Value struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

// workload is a named benchmark that runs on a fresh cluster.
type workload struct {
	name string
	run  func(context.Context, *machine) ([]Value, error)
	// repeats means that run can be called again on the same cluster, as a warm-up and a comparison
	// require.
	repeats bool
}

var workloads = []workload{
	{"submit", submit, true},
	{"drain", drain, true},
	{"latency", latency, true},
	{"chain", chain, true},
	{"functions", functions, true},
	{"collect", collect, false},
	{"map", mapReduce, true},
	{"results", results, true},
	{"signals", signals, false},
	{"features", features, true},
	{"fleet", steadyFleet, true},
	{"steady", steady, true},
	{"neighbours", neighbours, false},
	{"failover", failover, false},
	{"backlog", backlog, false},
}

// Comparable returns the workloads that can run with Config.Against.
func Comparable() []string {
	var names []string
	for _, w := range workloads {
		if w.repeats {
			names = append(names, w.name)
		}
	}
	return names
}

// Workloads returns the names of all workloads, in the order in which "all" runs them.
func Workloads() []string {
	var names []string
	for _, w := range workloads {
		names = append(names, w.name)
	}
	return names
}

// All returns the workloads that "all" selects. It omits those that take up to minutes.
func All() []string {
	long := []string{"fleet", "steady", "neighbours", "failover", "backlog"}
	return slices.DeleteFunc(Workloads(), func(name string) bool { return slices.Contains(long, name) })
}

// Run runs the configured workloads. After an error, the report holds the results so far.
func Run(ctx context.Context, config Config, version string) (*Report, error) {
	report := &Report{
		Version: version, System: runtime.GOOS + "/" + runtime.GOARCH + " " + runtime.Version(), CPUs: runtime.NumCPU(),
		Nodes: config.Nodes, TLS: config.TLS, Payload: config.Payload, Clients: config.Clients, Against: config.Against,
		Started: time.Now().UTC().Format(time.RFC3339),
	}
	if !resourceusage.Available() {
		config.Note("this system has no /proc: the nodes' CPU time and memory are not measured")
	}
	var err error
	if report.Fsync, err = fsyncTime(config.Dir); err != nil {
		return report, err
	}
	for _, name := range config.Workloads {
		at := slices.IndexFunc(workloads, func(w workload) bool { return w.name == name })
		if at < 0 {
			return report, fmt.Errorf("unknown workload %q", name)
		}
		config.Note("%s on %d node(s)", name, config.Nodes)
		run := measure
		if config.Against != "" {
			run = compare
		}
		result, err := run(ctx, config, workloads[at])
		if err != nil {
			return report, fmt.Errorf("%s: %w", name, err)
		}
		report.Results = append(report.Results, *result)
	}
	return report, nil
}

// measure runs one workload on a fresh cluster.
func measure(ctx context.Context, config Config, w workload) (result *Result, err error) {
	m, remove, err := warmMachine(ctx, config, w)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	return m.run(ctx, w)
}

// warmMachine starts a fresh cluster, and warms it up if the workload allows that. A young node
// touches its heap and its memtable for the first time, and those page faults can cost a third of a
// task's CPU time. remove stops the cluster and deletes its data.
func warmMachine(ctx context.Context, config Config, w workload) (m *machine, remove func() error, err error) {
	dir, err := os.MkdirTemp(config.Dir, w.name+"-")
	if err != nil {
		return nil, nil, err
	}
	if m, err = newMachine(ctx, config, dir); err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(dir))
	}
	remove = func() error { return errors.Join(m.stop(), os.RemoveAll(dir)) }
	if w.repeats && !IsSteady(w.name) { // which has its own
		m.Span = warmUp(config.Span)
		if _, err := m.run(ctx, w); err != nil {
			return nil, nil, errors.Join(err, remove())
		}
		m.Span = config.Span
	}
	return m, remove, nil
}

// run runs a workload once.
func (m *machine) run(ctx context.Context, w workload) (*Result, error) {
	client := resourceusage.CPU(os.Getpid())
	m.cpuBefore = m.cpu()
	values, err := w.run(ctx, m)
	if err != nil {
		return nil, err
	}
	result := &Result{Workload: w.name, Values: values, ServerCPU: -1, ClientCPU: -1, ServerRSS: m.maxRSS()}
	if resourceusage.Available() {
		result.ServerCPU, result.ClientCPU = m.serverCPU(), resourceusage.CPU(os.Getpid())-client
	}
	return result, m.stopWorker()
}
