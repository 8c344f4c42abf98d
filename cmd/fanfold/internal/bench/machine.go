package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resourceusage"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	startTimeout = time.Minute
	stopTimeout  = 20 * time.Second
	pollEvery    = 2 * time.Millisecond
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
	items        int // see newIDs
	cancelWorker context.CancelFunc
	workerDone   chan error
}

func newMachine(ctx context.Context, config Config, dir string) (*machine, error) {
	cluster, err := localcluster.NewCluster(dir, config.Nodes, "")
	if err != nil {
		return nil, err
	}
	cluster.Args = append([]string{"--log", "warn"}, config.NodeArgs...)
	cluster.Executable = config.executable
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

// startWorker starts the worker with the standard tasks and the given ones. The end of a workload
// stops it.
func (m *machine) startWorker(ctx context.Context, more ...sdk.Registrable) {
	m.startWorkerWith(ctx, m.Clients, more...)
}

// startWorkerWith is startWorker with a number of slots.
func (m *machine) startWorkerWith(ctx context.Context, slots int, more ...sdk.Registrable) {
	ctx, m.cancelWorker = context.WithCancel(ctx)
	m.workerDone = make(chan error, 1)
	worker := sdk.NewWorker(m.client, sdk.WorkerConfig{
		Queues: map[string]int{"default": slots}, DrainTimeout: 5 * time.Second,
	})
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

// newIDs returns the first of n item IDs that no earlier round has used.
func (m *machine) newIDs(n int) int {
	m.items += n
	return m.items - n
}

// cpu returns the total CPU time of the node processes, in seconds.
func (m *machine) cpu() float64 {
	sum := 0.0
	for _, node := range m.cluster.Nodes {
		sum += resourceusage.CPU(node.Process.PID())
	}
	return sum
}

func (m *machine) serverCPU() float64 { return m.cpu() - m.cpuBefore }

func (m *machine) maxRSS() int64 {
	most := int64(-1)
	for _, node := range m.cluster.Nodes {
		most = max(most, resourceusage.Memory(node.Process.PID(), resourceusage.PeakRSS))
	}
	return most
}

// chooseEntryAddress selects the only address that clients may dial, if Via is set.
func (m *machine) chooseEntryAddress() (err error) {
	all := m.cluster.Addresses()
	switch m.Via {
	case "":
	case "follower":
		i := slices.IndexFunc(all, func(address string) bool { return address != m.leader.API })
		if i < 0 {
			return errors.New("--via follower needs --nodes 3")
		}
		m.entryAddress = all[i]
	case "http":
		if m.TLS {
			return errors.New("--via http cannot be combined with --secure")
		}
		if m.balancer, err = netem.NewBalancer(all, nil); err == nil {
			m.entryAddress = m.balancer.Address
		}
	default:
		return fmt.Errorf("--via is %q: use follower or http", m.Via)
	}
	return err
}

func (m *machine) newClient(namespace string) (*sdk.Client, error) {
	config := sdk.ClientConfig{Addresses: m.cluster.Addresses(), Namespace: namespace, Certificates: m.certs}
	if m.entryAddress != "" {
		config.Addresses = []string{m.entryAddress}
		config.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != m.entryAddress {
				return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("only one address is reachable")}
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	}
	return sdk.NewClient(config)
}

// rss returns the largest value of a /proc memory field among the nodes, in MiB. It is negative if
// the field cannot be read.
func (m *machine) rss(field resourceusage.MemoryField) float64 {
	most := int64(-1)
	for _, node := range m.cluster.Nodes {
		most = max(most, resourceusage.Memory(node.Process.PID(), field))
	}
	return float64(most) / (1 << 20)
}

// status returns the cluster status as m.leader reports it.
func (m *machine) status(ctx context.Context) (*apiv1.ClusterStatusResponse, error) {
	return m.cluster.Remote().At(m.leader.API).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
}

// sleep waits for d. If ctx is done first, it returns the cause.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// awaitElection waits until a node other than old is the leader in a later term, and returns it.
func (m *machine) awaitElection(ctx context.Context, old *localcluster.Node, term uint64) (*localcluster.Node, error) {
	for {
		for _, node := range m.cluster.Nodes {
			if node == old {
				continue
			}
			ask, cancel := context.WithTimeout(ctx, time.Second)
			s, err := m.cluster.StatusAt(ask, node.API)
			cancel()
			if err == nil && s.GetTerm() > term && s.GetLeaderId() == node.ID {
				return node, nil
			}
		}
		if err := sleep(ctx, pollEvery); err != nil {
			return nil, err
		}
	}
}

// awaitCatchUp waits until a node has applied everything that was committed at the time of the
// call.
func (m *machine) awaitCatchUp(ctx context.Context, node *localcluster.Node) error {
	want, err := m.status(ctx)
	if err != nil {
		return err
	}
	for {
		if s, err := m.cluster.StatusAt(ctx, node.API); err == nil && s.GetAppliedIndex() >= want.GetCommitIndex() {
			return nil
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
}
