package store

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// markerLast syncs the directory before Pebble creates a marker file. Pebble creates a manifest,
// then a marker that names it, and syncs the directory once for both (v2.1.7,
// versionSet.createManifest). Ext4 persists the two in order. On a file system that does not, a
// power failure could leave only the marker, and the store could not be opened.
type markerLast struct{ vfs.FS }

func (fs markerLast) Unwrap() vfs.FS { return fs.FS }

func (fs markerLast) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasPrefix(fs.PathBase(name), "marker.") {
		dir, err := fs.OpenDir(fs.PathDir(name))
		if err != nil {
			return nil, err
		}
		if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
			return nil, err
		}
	}
	return fs.FS.Create(name, category)
}
