package store

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fatalDirSync makes a failed sync of a directory fatal before Pebble sees it. Pebble would panic
// (v2.1.7, atomicfs.Marker.Move), and the process would exit with code 2, which supervisors take
// for a usage error.
type fatalDirSync struct {
	vfs.FS
	health  *health
	onFatal func(exitCode int, reason string) // nil if the caller has no way to end the process
}

func (fs fatalDirSync) Unwrap() vfs.FS { return fs.FS }

func (fs fatalDirSync) OpenDir(name string) (vfs.File, error) {
	dir, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return syncedDir{File: dir, fs: fs, name: name}, nil
}

type syncedDir struct {
	vfs.File
	fs   fatalDirSync
	name string
}

func (d syncedDir) Sync() error {
	err := d.File.Sync()
	if err == nil {
		return nil
	}
	err = fmt.Errorf("sync the directory %s: %w", d.name, err)
	d.fs.health.record(err)
	if d.fs.onFatal != nil {
		d.fs.onFatal(ExitFailure, err.Error())
	}
	if !d.fs.health.live.Load() {
		return nil // Restore returns the recorded error, and removes the directory
	}
	return err
}
