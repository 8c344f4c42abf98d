package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/plot"
	"github.com/fanfold/fanfold/sdk"
)

const (
	keyDisk    = "data_directory_mib"
	keyRestart = "restart_s"
	keyFill    = "fill_mib_per_s"

	// fillBytes is the input size of the tasks that enlarge the state.
	fillBytes = 32 << 10
)

// stateCurve measures how a large state affects unrelated tasks, and a node's restart time.
var stateCurve = &curve{
	name: "state", title: "State size",
	caption: "Tasks with incompressible 32 KiB inputs accumulate in a queue without workers until the state has the " +
		"given size. Then each client runs one small task at a time.",
	axis: plot.Axis{Label: "bytes of inputs in the state", Log: true, Format: plot.Bytes},
	panels: append(usualPanels[:4:4],
		panel{label: "leader recovery after kill -9 (s)", keys: []string{keyRestart}, names: []string{"restart"}},
		panel{label: "data directory of a node (MiB)", keys: []string{keyDisk}, names: []string{"MiB"}}),
	maxSize: 5 << 30, timeout: 12 * time.Minute, sizes: sizesFromZero(64<<20, 4), sharedCluster: true,
	pointFunc: func() func(context.Context, *machine, float64) (Values, error) {
		filled := 0
		return func(ctx context.Context, m *machine, x float64) (Values, error) {
			missing := int(x)/fillBytes - filled
			m.Note("state: submitting %d inputs of 32 KiB", missing)
			started := time.Now()
			if err := m.fill(ctx, missing, fillBytes, sdk.Queue("nobody")); err != nil {
				return nil, err
			}
			filled += missing
			filling := time.Since(started)
			values, err := m.statePoint(ctx)
			if err == nil && missing > 0 {
				values[keyFill] = rate(missing*fillBytes, filling) / (1 << 20)
			}
			return values, err
		}
	},
}

func (m *machine) statePoint(ctx context.Context) (Values, error) {
	f, err := m.fleet(ctx, oneWorker(map[string]int{"default": m.Clients}))
	if err != nil {
		return nil, err
	}
	values, err := m.closedLoop(ctx, m.Clients, m.Payload, noOptions)
	if err != nil {
		_ = f.end()
		return nil, err
	}
	if err := f.end(); err != nil {
		return nil, err
	}
	values[keyDisk] = float64(child.DirSize(m.leader.Data)) / (1 << 20)
	restart, err := m.restart(ctx)
	if err != nil {
		return nil, err
	}
	values[keyRestart] = restart.Seconds()
	return values, nil
}

// restart kills and restarts the leader. It returns the time until that node has applied everything
// that was committed before the kill, and knows a leader.
func (m *machine) restart(ctx context.Context) (time.Duration, error) {
	before, err := m.status(ctx)
	if err != nil {
		return 0, err
	}
	node := m.leader
	node.Process.Kill()
	started := time.Now()
	if err := m.cluster.Start(node); err != nil {
		return 0, err
	}
	for {
		if s, err := m.cluster.StatusAt(ctx, node.API); err == nil && s.GetAppliedIndex() >= before.GetCommitIndex() && s.GetLeaderId() != "" {
			break
		}
		if err := m.cluster.Crashed(); err != nil {
			return 0, err
		}
		if err := sleep(ctx, pollEvery); err != nil {
			return 0, fmt.Errorf("the killed node did not come back: %w", err)
		}
	}
	took := time.Since(started)
	m.leader, err = m.cluster.AwaitLeader(ctx)
	return took, err
}
