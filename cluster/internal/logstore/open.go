// Package logstore holds Raft's log store and stable store. From the disk upward, the layers are:
//
//	Open                          entries in package wal or raft-boltdb; votes in raft-boltdb
//	ChecksumLog, ChecksumStable   detect corruption
//	GuardedLog, GuardedStable     make every error and stall fatal, and check truncations
//	LeaderLog                     lets a leader write in parallel with its followers
package logstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/wal"
)

// Stores are a node's log store and stable store.
type Stores struct {
	Log    raft.LogStore
	Stable raft.StableStore
	Close  func() error
}

// File names in the raft directory.
const (
	logFile    = "log.db" // the log, in bolt
	logDir     = "log"    // the log, in package wal
	StableFile = "stable.db"
)

// Kind is a log store implementation, named as in --log-store.
type Kind string

const (
	WAL  Kind = "wal"  // one fdatasync per append
	Bolt Kind = "bolt" // two
)

// kindIn returns the kind of the log in dir, or fallback if there is none.
func kindIn(dir string, fallback Kind) (Kind, error) {
	files, err := exists(filepath.Join(dir, logDir))
	if err != nil {
		return "", err
	}
	bolt, err := exists(filepath.Join(dir, logFile))
	if err != nil {
		return "", err
	}
	switch {
	case files && bolt:
		return "", fmt.Errorf("cluster: %s: %w", dir, atomicfile.Corruptf(
			"it contains two logs, %s and %s, and the node cannot tell which is its own: move away the one that was added", logFile, logDir))
	case files:
		return WAL, nil
	case bolt:
		return Bolt, nil
	}
	return fallback, nil
}

// Open opens or creates the stores in dir. fallback is the kind of a new log; fs and o apply to a
// WAL.
func Open(dir string, fallback Kind, fs vfs.FS, o wal.Options) (Stores, error) {
	kind, err := kindIn(dir, fallback)
	if err != nil {
		return Stores{}, err
	}
	if err := checkLogNotLost(dir, kind); err != nil {
		return Stores{}, err
	}
	if err := checkMarkNotLost(dir); err != nil {
		return Stores{}, err
	}
	if err := atomicfile.MakeDir(vfs.Default, dir); err != nil {
		return Stores{}, err
	}
	if kind == Bolt {
		return openBoltLogs(dir)
	}
	if o.SegmentBytes == 0 { // the log frees only whole segments, and keeps spares
		o.SegmentBytes = int64(SizeLimit(fs, dir) / 8)
	}
	return openWALLogs(dir, fs, o)
}

func openWALLogs(dir string, fs vfs.FS, o wal.Options) (Stores, error) {
	if err := checkBolt(filepath.Join(dir, StableFile), checkStableKey); err != nil {
		return Stores{}, err
	}
	stable, err := openStable(filepath.Join(dir, StableFile)) // first, because its lock excludes other processes
	if err != nil {
		return Stores{}, err
	}
	log, err := openWAL(fs, filepath.Join(dir, logDir), o)
	if err != nil {
		return Stores{}, errors.Join(err, stable.Close())
	}
	return Stores{Log: log, Stable: stable, Close: func() error { return errors.Join(log.Close(), stable.Close()) }}, nil
}

func openWAL(fs vfs.FS, path string, options wal.Options) (*wal.Log, error) {
	if !options.ReadOnly {
		if err := atomicfile.MakeDir(fs, path); err != nil {
			return nil, err
		}
	}
	log, err := wal.Open(fs, path, options)
	if errors.Is(err, wal.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %w", atomicfile.ErrCorrupt, err)
	}
	return log, err
}

// ReadOnlyLog is a log that must not be written to.
type ReadOnlyLog interface {
	raft.LogStore
	io.Closer
}

// OpenReadOnly opens the log in dir, of either kind, without changing any file.
func OpenReadOnly(dir string) (ReadOnlyLog, error) {
	kind, err := kindIn(dir, Bolt)
	if err != nil {
		return nil, err
	}
	if err := checkLogNotLost(dir, kind); err != nil {
		return nil, err
	}
	if kind == WAL {
		return openWAL(vfs.Default, filepath.Join(dir, logDir), wal.Options{ReadOnly: true})
	}
	path := filepath.Join(dir, logFile)
	if err := checkBolt(path, checkLogKey); err != nil {
		return nil, err
	}
	return openBolt(path, 0, true)
}

// Salvage is OpenReadOnly for a log that may be damaged, of which only the entries after an index
// are needed. If damage is not nil, log has only the first of those, or is nil.
func Salvage(dir string, after uint64) (log ReadOnlyLog, damage error) {
	log, damage = OpenReadOnly(dir)
	if errors.Is(damage, wal.ErrCorrupt) {
		log, damage = wal.Salvage(vfs.Default, filepath.Join(dir, logDir), after)
	} else if damage != nil {
		return nil, damage
	}
	return log, cmp.Or(damage, checkMarkNotLost(dir))
}

func exists(path string) (bool, error) {
	_, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
