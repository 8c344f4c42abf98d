package databench

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
)

// killAtHalf sends SIGKILL to the processes that m.Kill selects once half of the job's map tasks
// are done.
func (m *machine) killAtHalf(ctx context.Context, job string) error {
	if m.Kill == "" || !m.ready {
		return nil
	}
	for status, err := range m.client.Watch(ctx, job) {
		if err != nil {
			return err
		}
		for _, step := range status.GetSteps() {
			if step.GetName() != "map" || step.GetTotal() == 0 || 2*step.GetSucceeded() < step.GetTotal() || sdk.State(status.GetState()).Ended() {
				continue
			}
			if m.Kill != "leader" {
				m.Note("killing a worker after %d of %d map tasks", step.GetSucceeded(), step.GetTotal())
				m.workers[0].Kill()
			}
			if m.Kill == "worker" {
				return nil
			}
			leader, err := m.cluster.AwaitLeader(ctx)
			if err != nil {
				return err
			}
			m.Note("killing the leader, %s, after %d of %d map tasks", leader.ID, step.GetSucceeded(), step.GetTotal())
			leader.Process.Kill()
			return nil
		}
	}
	return nil
}

// restartKilled restarts the workers and nodes that were killed, and waits for a leader.
func (m *machine) restartKilled(ctx context.Context) error {
	for i, p := range m.workers {
		if !p.Running() {
			if err := m.startWorker(i); err != nil {
				return err
			}
		}
	}
	for _, node := range m.cluster.Nodes {
		if !node.Process.Running() {
			if err := m.cluster.Start(node); err != nil {
				return err
			}
		}
	}
	_, err := m.cluster.AwaitLeader(ctx)
	return err
}
