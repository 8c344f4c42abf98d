package embedded

import (
	"bytes"
	"testing"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// The release that created a directory can open it for as long as its cluster version stays.
func TestOpen_RaisesTheClusterVersionOnlyWithFinishUpgrade(t *testing.T) {
	t.Parallel()
	h, dir := fsmtest.NewHarness(t), t.TempDir()
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: bytes.Repeat([]byte{1}, 16)}}})
	var snapshot bytes.Buffer
	must(h.M.WriteSnapshot(&snapshot))
	must(cluster.Refound{NodeID: nodeID, DataDir: dir, Logger: quiet.Logger}.Run(&snapshot))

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
