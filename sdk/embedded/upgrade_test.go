package embedded

import (
	"bytes"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

// The release that created a directory can open it for as long as its cluster version stays.
func TestOpen_RaisesTheClusterVersionOnlyWithFinishUpgrade(t *testing.T) {
	t.Parallel()
	dir := directoryAfter(t, fsm.FinishUpgrade(engine.MinVersion-1))
	for range 2 { // the first try must neither raise the version nor keep the directory locked
		_, err := Open(dir, Config{Logger: quiet.Logger})
		if err == nil || !strings.Contains(err.Error(), "set embedded.Config.FinishUpgrade") {
			t.Fatalf("without FinishUpgrade: got %v, want an error that says what to do", err)
		}
	}

	n := must(Open(dir, Config{Logger: quiet.Logger, FinishUpgrade: true}))
	defer n.Close()
	if got := n.node.Machine().Version(); got != fsm.Version {
		t.Errorf("with FinishUpgrade the cluster version is %d, want %d", got, fsm.Version)
	}
	job := must(task.Submit(t.Context(), n.Client(), 5))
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
	resume(t, dir)
	return dir
}
