package kernel_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// powerCut checks, whenever Pebble creates the marker that names a manifest, that the manifest
// would survive a power failure.
type powerCut struct {
	*vfs.MemFS
	t       *testing.T
	markers int
}

func (fs *powerCut) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if _, manifest, ok := strings.Cut(name, "marker.manifest."); ok {
		fs.markers++
		_, manifest, _ = strings.Cut(manifest, ".")
		if _, err := fs.CrashClone(vfs.CrashCloneCfg{}).Stat(fs.PathJoin(fs.PathDir(name), manifest)); err != nil {
			fs.t.Errorf("%s is named as the current manifest before its own name is on the disk: %v", manifest, err)
		}
	}
	return fs.MemFS.Create(name, category)
}

func TestOpen_AManifestIsOnTheDiskBeforeItsMarker(t *testing.T) {
	fs := &powerCut{MemFS: vfs.NewCrashableMem(), t: t}
	for range 2 {
		m, err := fsm.Open(fs, "state", kernel.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if fs.markers < 2 {
		t.Errorf("%d manifests were made current by two starts", fs.markers)
	}
}
