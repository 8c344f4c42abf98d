package demo

import (
	"context"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// sampleEvery is how often each node's status is polled. It is the resolution of the reported
// failover times.
const sampleEvery = 10 * time.Millisecond

// monitor polls the status of every node to measure how long a failover interrupts progress.
type monitor struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu       sync.Mutex
	accepted uint64 // highest count of accepted results that any node has reported
	term     uint64
	leader   string
	progress time.Time // when the number of accepted results last grew
	outage   *outage   // the outage being measured, or nil
}

// outage is the timeline of one leader failure.
type outage struct {
	killed     string
	killedAt   time.Time
	term       uint64    // the killed leader's term
	lastBefore time.Time // last progress before the new leader was seen
	leader     string    // the new leader
	leaderAt   time.Time
	progressAt time.Time // first accepted result under the new leader
}

// startMonitor starts one polling goroutine per node. They run until stop is called.
func startMonitor(ctx context.Context, cluster *localcluster.Cluster) *monitor {
	ctx, cancel := context.WithCancel(ctx)
	m := &monitor{cancel: cancel}
	for _, node := range cluster.Nodes {
		m.done.Go(func() { m.poll(ctx, cluster, node.ID, node.API) })
	}
	return m
}

func (m *monitor) stop() {
	m.cancel()
	m.done.Wait()
}

func (m *monitor) poll(ctx context.Context, cluster *localcluster.Cluster, id, address string) {
	ticker := time.NewTicker(sampleEvery)
	defer ticker.Stop()
	for {
		asked, cancel := context.WithTimeout(ctx, time.Second)
		status, err := cluster.StatusAt(asked, address)
		cancel()
		if err == nil {
			m.observe(id, status, time.Now())
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// observe records the status that node id reported.
func (m *monitor) observe(id string, status *apiv1.ClusterStatusResponse, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if status.GetLeaderId() == id && status.GetTerm() > m.term {
		m.term, m.leader = status.GetTerm(), id
		if o := m.outage; o != nil && o.leaderAt.IsZero() && m.term > o.term {
			o.leader = id
			o.leaderAt = now
			o.lastBefore = m.progress
		}
	}
	if n := status.GetCounters().GetCompletions(); n > m.accepted {
		m.accepted, m.progress = n, now
		if o := m.outage; o != nil && !o.leaderAt.IsZero() && o.progressAt.IsZero() {
			o.progressAt = now
		}
	}
}

// leaderKilled starts measuring an outage.
func (m *monitor) leaderKilled(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outage = &outage{killed: id, killedAt: time.Now(), term: m.term}
}

// takeOutage ends the measurement and returns the outage, or nil if no leader was killed.
func (m *monitor) takeOutage() *outage {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.outage
	m.outage = nil
	return o
}
