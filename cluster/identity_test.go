package cluster

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
)

func TestIdentity_CanBeReadWhileItIsWritten(t *testing.T) {
	n := &Node{identityWrite: make(chan struct{}, 1)}
	operations := 0
	n.cfg.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error {
		operations++
		if !n.identityMu.TryLock() {
			t.Fatal("a reader of the identity would wait for the disk")
		}
		n.identityMu.Unlock()
		if id := n.ClusterID(); id != "" {
			t.Errorf("the ID %q is visible before it is durable", id)
		}
		return nil
	}))
	if err := n.changeIdentity(func(id *datadir.Identity) { id.Cluster = "ab" }); err != nil {
		t.Fatal(err)
	}
	if id := n.ClusterID(); id != "ab" || operations == 0 {
		t.Errorf("the ID is %q after %d operations on the disk", id, operations)
	}
}
