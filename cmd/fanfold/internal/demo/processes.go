package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

const (
	// startTimeout limits the startup of the cluster, and every wait for a leader.
	startTimeout = 60 * time.Second
	// stopTimeout is how long processes get to shut down gracefully.
	stopTimeout = 20 * time.Second
	// minMapDuration is the target for both map phases together: long enough to watch, and to kill
	// a process halfway. On a small corpus, workers pause after each split to reach it.
	minMapDuration = 3 * time.Second
	// expectedRate is the throughput of both map phases on a small machine.
	expectedRate = 15 << 20 // bytes per second
	maxPause     = 500 * time.Millisecond
	// keptEntries makes the nodes keep their whole log, so that it can be replayed.
	keptEntries = 1 << 40
)

// worker is a named worker. Its process is replaced when it restarts.
type worker struct {
	name    string
	process *child.Process
}

// start starts the nodes, the client, the monitor and the workers.
func (r *run) start(ctx context.Context) error {
	cluster, err := localcluster.NewCluster(r.Dir, r.Nodes, "")
	if err != nil {
		return err
	}
	cluster.Args = []string{"--trailing-logs", strconv.Itoa(keptEntries), "--browser-hosts", "localhost"}
	r.cluster = cluster
	started := time.Now()
	ready, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := cluster.StartAll(ready); err != nil {
		return err
	}
	leader := cluster.Leader(ctx)
	if leader == nil {
		return errors.New("the cluster lost its leader during startup: run the command again")
	}
	r.note("Cluster: %d node process(es), leader %s elected after %d ms; data and logs in %s",
		len(cluster.Nodes), leader.ID, time.Since(started).Milliseconds(), r.Dir)
	for _, node := range cluster.Nodes {
		r.note("  %s  pid %-7d api %s  raft %s", node.ID, node.Process.PID(), node.API, node.Raft)
	}
	page := "http://" + cluster.Addresses()[0] + "/"
	r.note("Dashboard: %s", page)
	if r.Open != nil {
		r.Open(page)
	}
	if r.client, err = sdk.NewClient(sdk.ClientConfig{Addresses: cluster.Addresses()}); err != nil {
		return err
	}
	if err := os.Setenv(data.AddressVariable, filepath.Join(r.Dir, "store")); err != nil { // the workers inherit it
		return err
	}
	r.monitor = startMonitor(ctx, cluster)
	for n := range r.Workers {
		w := &worker{name: "w" + strconv.Itoa(n+1)}
		r.workers = append(r.workers, w)
		if err := r.startWorker(w); err != nil {
			return err
		}
	}
	r.note("Workers: %d process(es) with %d slots each%s", len(r.workers), slotsPerWorker, r.pauseNote())
	return nil
}

func (r *run) startWorker(w *worker) error {
	process, err := child.Start("worker "+w.name, filepath.Join(r.Dir, w.name+".log"),
		"dev", "worker", "--name", w.name, "--address", strings.Join(r.cluster.Addresses(), ","),
		"--slots", strconv.Itoa(slotsPerWorker), "--lease-ttl", r.LeaseTTL.String(), "--pause", r.pause().String())
	if err != nil {
		return err
	}
	w.process = process
	return nil
}

// pause returns how long a worker waits after each split, so that the maps take minMapDuration.
func (r *run) pause() time.Duration {
	expected := time.Duration(float64(r.corpus.Bytes) / expectedRate * float64(time.Second))
	if expected >= minMapDuration {
		return 0
	}
	tasks := 2 * len(r.corpus.Cut(0))
	pause := (minMapDuration - expected) * time.Duration(r.Workers*slotsPerWorker) / time.Duration(tasks)
	return min(pause, maxPause).Truncate(time.Millisecond)
}

func (r *run) pauseNote() string {
	if pause := r.pause(); pause > 0 {
		return fmt.Sprintf(" (small corpus: they pause %d ms per split, so that progress is visible)", pause.Milliseconds())
	}
	return ""
}

// stopWorkers shuts the workers down gracefully, so that they release their tasks.
func (r *run) stopWorkers() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	processes := make([]*child.Process, len(r.workers))
	for i, w := range r.workers {
		processes[i] = w.process
	}
	r.workers = nil
	return child.StopAll(ctx, processes)
}

// stop stops all processes, whatever state they are in.
func (r *run) stop() error {
	if r.cluster == nil {
		return nil
	}
	if r.monitor != nil {
		r.monitor.stop()
	}
	if r.client != nil {
		_ = r.client.Close()
	}
	workers := r.stopWorkers()
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	return errors.Join(workers, r.cluster.StopAll(ctx))
}

// crashed returns an error if a process has exited unexpectedly.
func (r *run) crashed() error {
	all := []error{r.cluster.Crashed()}
	for _, w := range r.workers {
		all = append(all, w.process.Crashed())
	}
	return errors.Join(all...)
}
