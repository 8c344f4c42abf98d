package virtual

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/internal/operatortest"
)

// machine implements operatortest.Machine.
type machine struct {
	site    *Site
	host    string
	disk    disk
	process *process // the latest; nil before the first start
}

// process is one run of a node. Goroutines cannot be killed, so a killed one shuts down without a
// network, on a disk that is never read again.
type process struct {
	sockets *endpoint
	stop    context.CancelFunc
	level   slog.LevelVar
	exit    atomic.Pointer[operatortest.Exit]
}

func (m *machine) SetHost(host string) error {
	m.site.network.setState(m.host, unreachable)
	m.host = host
	return m.Repair()
}

func (m *machine) Start(c operatortest.Command) error {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{sockets: &endpoint{network: m.site.network, host: m.host}, stop: cancel}
	m.process = p
	config, err := m.config(p, c)
	if err != nil {
		return err
	}
	m.site.processes.Go(func() {
		node, err := cluster.Open(config)
		if err == nil {
			err = errors.Join(node.Run(ctx), node.Close())
		}
		p.sockets.kill()
		p.exit.Store(exitOf(err))
	})
	return nil
}

func (m *machine) config(p *process, c operatortest.Command) (cluster.Config, error) {
	api, err := p.sockets.listen("tcp", c.Self.APIAddress)
	config := cluster.Config{
		NodeID:            c.Self.ID,
		DataDir:           dataDir,
		RaftAddress:       c.Self.RaftAddress,
		APIAddress:        c.Self.APIAddress,
		Peers:             c.Peers,
		WaitForPeers:      len(c.Peers) > 0,
		Join:              c.Join,
		Certificates:      c.Certificates,
		SnapshotThreshold: c.SnapshotThreshold,
		SnapshotInterval:  2 * time.Second, // waiting for the default would only cost CPU
		TrailingLogs:      c.TrailingLogs,
		CacheBytes:        4 << 20,
		FS:                m.disk.files,
		OpenLogs:          m.disk.openLogs,
		APIListener:       api,
		DialAPI: func(ctx context.Context, address string) (net.Conn, error) {
			return p.sockets.dial(ctx, address, dialTimeout)
		},
		DialRaft: func(address string, timeout time.Duration) (net.Conn, error) {
			return p.sockets.dial(context.Background(), address, timeout)
		},
		Logger: slog.New(slog.NewTextHandler(m.site.config.Log, &slog.HandlerOptions{Level: &p.level})),
		Exit:   func(int) {}, // Run returns the code
	}
	m.site.config.SetRaftListener(&config, p.sockets.listen)
	return config, err
}

func exitOf(err error) *operatortest.Exit {
	if err == nil {
		return &operatortest.Exit{}
	}
	if exit, ok := errors.AsType[*cluster.ExitError](err); ok {
		return &operatortest.Exit{Code: exit.Code, Reason: exit.Reason}
	}
	return &operatortest.Exit{Code: 1, Reason: err.Error()}
}

func (m *machine) Stop()                      { m.process.stop() }
func (m *machine) Exited() *operatortest.Exit { return m.process.exit.Load() }

// Fail freezes a node only as the others see it: its own timers keep running.
func (m *machine) Fail(kind operatortest.FaultKind) error {
	switch kind {
	case operatortest.Kill:
		m.kill(100)
	case operatortest.Freeze:
		m.site.network.setState(m.host, frozen)
	case operatortest.Cut:
		m.site.network.setState(m.host, unreachable)
	case operatortest.PowerLoss:
		m.site.network.setState(m.host, unreachable)
		m.kill(50 * m.site.random.IntN(2))
	}
	return nil
}

// kill closes the sockets before it copies the disk, so that the node cannot acknowledge a write
// that the copy lacks.
func (m *machine) kill(unsyncedPercent int) {
	p := m.process
	if p == nil {
		return
	}
	p.level.Set(math.MaxInt32)
	p.sockets.kill()
	m.disk = m.disk.clone(unsyncedPercent, m.site.random)
	p.stop()
}

func (m *machine) Repair() error {
	m.site.network.setState(m.host, reachable)
	return nil
}

func (m *machine) Erase() error {
	m.disk = newDisk()
	return nil
}
