package embedded

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The release that created a directory can open it for as long as its cluster version stays.
func TestOpen_RaisesTheClusterVersionOnlyWithFinishUpgrade(t *testing.T) {
	t.Parallel()
	dir := directoryAfter(t)
	n := open(t, dir)
	job := must(task.Submit(t.Context(), n.Client(), 5))
	if got := n.node.Machine().Version(); got != 1 {
		t.Errorf("without FinishUpgrade the cluster version is %d, want 1", got)
	}
	must(0, n.Close())

	n = must(Open(dir, Config{Logger: quiet.Logger, FinishUpgrade: true}))
	defer n.Close()
	if got := n.node.Machine().Version(); got != fsm.Version {
		t.Errorf("with FinishUpgrade the cluster version is %d, want %d", got, fsm.Version)
	}
	work(t.Context(), n.Client(), double)
	wantResult(t, n.Client(), job.ID(), 10)
}

// directoryAfter returns the directory of a cluster that was created at version 1, and has applied
// the commands.
func directoryAfter(t *testing.T, commands ...*fsmpb.Command) string {
	h, dir := fsmtest.NewHarness(t), t.TempDir()
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: bytes.Repeat([]byte{1}, 16)}}})
	h.Apply(commands...)
	var snapshot bytes.Buffer
	must(h.M.WriteSnapshot(&snapshot))
	must(cluster.Restore{NodeID: nodeID, DataDir: dir, Logger: quiet.Logger}.Run(&snapshot))
	return dir
}

func TestFunction_WaitsForTheUpgradeThatItsCallNeeds(t *testing.T) {
	t.Parallel()
	dir := directoryAfter(t, fsm.FinishUpgrade(8))
	undo := sdk.NewTask("undo", func(context.Context, sdk.Undo[int, int]) (int, error) { return 0, nil })
	pair := sdk.WithUndo(sdk.NewTask("do", func(_ context.Context, n int) (int, error) { return n + 1, nil }), undo)
	saga := durable.Define("saga", func(ctx context.Context, n int) (int, error) {
		return durable.Call(ctx, pair, n, sdk.UndoUncertain())
	})
	serve := func(n *Node) {
		w := sdk.NewWorker(n.Client(), sdk.WorkerConfig{})
		w.Register(saga, pair)
		go w.Run(t.Context())
	}

	n := open(t, dir)
	serve(n)
	job := must(saga.Submit(t.Context(), n.Client(), 5))
	for status, err := range n.Client().Watch(t.Context(), job.ID()) {
		if must(status, err).Steps[0].State == "RETRY" {
			break
		}
	}
	if why := must(n.Client().Explain(t.Context(), job.ID())); !strings.Contains(why.String(), "upgrade finish") {
		t.Errorf("the job is not held for the upgrade: %v", why)
	}
	must(0, n.Close())

	n = must(Open(dir, Config{Logger: quiet.Logger, FinishUpgrade: true}))
	defer n.Close()
	serve(n)
	wantResult(t, n.Client(), job.ID(), 6)
}
