package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/usage"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	startTimeout = time.Minute
	stopTimeout  = 20 * time.Second
	// pollEvery is the polling interval, and thus the precision with which the end of a drain is
	// timed.
	pollEvery = 2 * time.Millisecond
)

// machine is the system under test: a local cluster, a client, and optionally a worker.
type machine struct {
	Config
	cluster *localcluster.Cluster
	leader  *localcluster.Node
	client  *sdk.Client
	certs   string // the clients' certificate directory; "" without TLS
	times   *handlerTimes

	relays       io.Closer       // the proxies that add Config.RTT, or nil
	entryAddress string          // the only address that clients may dial; "" allows all
	balancer     *netem.Balancer // the load balancer for --via http, or nil

	cpuBefore    float64
	cancelWorker context.CancelFunc
	workerDone   chan error
}

func newMachine(ctx context.Context, config Config, dir string) (*machine, error) {
	cluster, err := localcluster.NewCluster(dir, config.Nodes, "")
	if err != nil {
		return nil, err
	}
	cluster.Args = append([]string{"--log", "warn"}, config.NodeArgs...)
	m := &machine{Config: config, cluster: cluster, times: newHandlerTimes()}
	if config.RTT > 0 {
		if m.relays, err = cluster.Delay(config.RTT); err != nil {
			return nil, err
		}
	}
	if config.TLS {
		if m.certs, err = cluster.Secure(); err != nil {
			return nil, err
		}
	}
	ready, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := cluster.StartAll(ready); err != nil {
		return nil, errors.Join(err, m.stop())
	}
	if m.leader, err = cluster.AwaitLeader(ready); err != nil {
		return nil, errors.Join(err, m.stop())
	}
	if err := m.chooseEntryAddress(); err != nil {
		return nil, errors.Join(err, m.stop())
	}
	if m.client, err = m.newClient(""); err != nil {
		return nil, errors.Join(err, m.stop())
	}
	m.cpuBefore = m.cpu()
	return m, nil
}

// startWorker starts the worker with the standard tasks and those in more.
func (m *machine) startWorker(ctx context.Context, more ...sdk.Registrable) {
	ctx, m.cancelWorker = context.WithCancel(ctx)
	m.workerDone = make(chan error, 1)
	worker := sdk.NewWorker(m.client, sdk.WorkerConfig{Queues: map[string]int{"default": m.Clients}, DrainTimeout: 5 * time.Second})
	worker.Register(m.times.tasks()...)
	worker.Register(more...)
	go func() { m.workerDone <- worker.Run(ctx) }()
}

// stopWorker stops the worker, if one is running.
func (m *machine) stopWorker() error {
	if m.cancelWorker == nil {
		return nil
	}
	m.cancelWorker()
	m.cancelWorker = nil
	return <-m.workerDone
}

func (m *machine) stop() error {
	err := m.stopWorker()
	if m.client != nil {
		_ = m.client.Close()
	}
	if m.balancer != nil {
		_ = m.balancer.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	if m.relays != nil {
		defer m.relays.Close()
	}
	return errors.Join(err, m.cluster.StopAll(ctx))
}

// counters returns the leader's counters.
func (m *machine) counters(ctx context.Context) (*apiv1.Counters, error) {
	status, err := m.status(ctx)
	return status.GetCounters(), err
}

// awaitSucceeded waits until the cluster's total of succeeded jobs reaches jobs.
func (m *machine) awaitSucceeded(ctx context.Context, jobs uint64) error {
	ticker := time.NewTicker(pollEvery)
	defer ticker.Stop()
	last, moved := uint64(0), time.Now()
	for {
		counters, err := m.counters(ctx)
		if err != nil {
			return err
		}
		if counters.GetJobsFailed() > 0 {
			return fmt.Errorf("%d jobs failed: see `fanfold job list --state FAILURE`", counters.GetJobsFailed())
		}
		switch done := counters.GetJobsSucceeded(); {
		case done >= jobs:
			return nil
		case done != last:
			last, moved = done, time.Now()
		case time.Since(moved) > startTimeout:
			return fmt.Errorf("no progress for %s: %d of %d jobs are done", startTimeout, done, jobs)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-m.workerDone:
			m.cancelWorker, m.workerDone = nil, nil
			return fmt.Errorf("the worker exited: %w", err)
		case <-ticker.C:
		}
	}
}

// cpu returns the total CPU time of the node processes, in seconds.
func (m *machine) cpu() float64 {
	sum := 0.0
	for _, node := range m.cluster.Nodes {
		sum += usage.CPU(node.Process.PID())
	}
	return sum
}

func (m *machine) serverCPU() float64 { return m.cpu() - m.cpuBefore }

func (m *machine) maxRSS() int64 {
	most := int64(-1)
	for _, node := range m.cluster.Nodes {
		most = max(most, usage.Memory(node.Process.PID(), usage.PeakRSS))
	}
	return most
}
