package databench

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// machine is the system under test, a local cluster with workers, and the inputs generated so far.
type machine struct {
	Config
	cluster    *localcluster.Cluster
	workers    []*child.Process
	client     *sdk.Client
	generated  map[string]string
	smallPaths []string
	ready      bool // the warm-up job has finished
}

func (m *machine) start(ctx context.Context) (err error) {
	dir := filepath.Join(m.Dir, "nodes")
	if m.Port > 0 {
		m.cluster = localcluster.At(dir, m.Nodes, m.Port)
	} else if m.cluster, err = localcluster.NewCluster(dir, m.Nodes, ""); err != nil {
		return err
	}
	m.cluster.Args = []string{"--log", "warn"}
	ready, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := m.cluster.StartAll(ready); err != nil {
		return err
	}
	if m.client, err = sdk.NewClient(sdk.ClientConfig{Addresses: m.cluster.Addresses()}); err != nil {
		return err
	}
	if err := os.Setenv(data.AddressVariable, filepath.Join(m.Dir, "store")); err != nil { // the workers inherit it
		return err
	}
	m.workers = make([]*child.Process, m.Workers)
	for i := range m.workers {
		if err := m.startWorker(i); err != nil {
			return err
		}
	}
	_, err = await(ctx, m, words.Workflow, data.List("a first job", "finds out whether", "the workers are there"))
	m.ready = err == nil
	return err
}

func (m *machine) startWorker(i int) (err error) {
	name := "worker" + strconv.Itoa(i+1)
	args := append(slices.Clone(m.WorkerArgs), "--address", strings.Join(m.cluster.Addresses(), ","))
	m.workers[i], err = child.Start(name, filepath.Join(m.Dir, name+".log"), args...)
	return err
}

func (m *machine) stop() error {
	if m.client != nil {
		_ = m.client.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	err := child.StopAll(ctx, m.workers)
	if m.cluster != nil {
		err = errors.Join(err, m.cluster.StopAll(ctx))
	}
	return err
}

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
			if step.GetName() != "map" || step.GetTotal() == 0 || 2*step.GetSucceeded() < step.GetTotal() || sdk.StateOf(status).Ended() {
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
