package bench

import (
	"context"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/usage"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// meterEvery is how often a meter samples the nodes' memory.
const meterEvery = 100 * time.Millisecond

// meter measures the nodes' resource usage during a point: peak memory, and log bytes and CPU time
// per completed task.
type meter struct {
	m         *machine
	before    *apiv1.ClusterStatusResponse
	cpu       float64
	stop      context.CancelFunc
	done      chan struct{}
	rss, anon float64
}

func (m *machine) meter(ctx context.Context) (*meter, error) {
	before, err := m.status(ctx)
	if err != nil {
		return nil, err
	}
	t := &meter{m: m, before: before, cpu: m.cpu(), done: make(chan struct{}), rss: -1, anon: -1}
	ctx, t.stop = context.WithCancel(ctx)
	go t.watch(ctx)
	return t, nil
}

func (t *meter) watch(ctx context.Context) {
	defer close(t.done)
	ticker := time.NewTicker(meterEvery)
	defer ticker.Stop()
	for {
		t.rss, t.anon = max(t.rss, t.m.rss(usage.RSS)), max(t.anon, t.m.rss(usage.AnonRSS))
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// read stops the meter and adds its measurements to values.
func (t *meter) read(ctx context.Context, values Values) error {
	t.stop()
	<-t.done
	after, err := t.m.status(ctx)
	if err != nil {
		return err
	}
	if t.rss >= 0 {
		values[keyRSS], values[keyAnon] = t.rss, t.anon
	}
	tasks := float64(after.GetCounters().GetCompletions() - t.before.GetCounters().GetCompletions())
	if tasks == 0 {
		return nil
	}
	if logged := after.GetLogBytes() - t.before.GetLogBytes(); after.GetLogBytes() > t.before.GetLogBytes() {
		values[keyLog] = float64(logged) / tasks
	}
	if cpu := t.m.cpu() - t.cpu; usage.Available() && cpu > 0 {
		values[keyCPU] = cpu / tasks * 1e6
	}
	return nil
}

// status returns the cluster status as m.leader reports it.
func (m *machine) status(ctx context.Context) (*apiv1.ClusterStatusResponse, error) {
	answer, err := m.cluster.Remote().At(m.leader.API).ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{}))
	if err != nil {
		return nil, err
	}
	return answer.Msg, nil
}
