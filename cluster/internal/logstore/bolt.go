package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// openBoltLogs opens the log and the stable store as two bolt files.
//
// The freelist is rebuilt at startup instead of being written with each commit, because it takes
// megabytes after a burst and a truncation (hashicorp/consul #5181).
func openBoltLogs(dir string) (Stores, error) {
	if err := errors.Join(checkBolt(filepath.Join(dir, logFile), checkLogKey), checkBolt(filepath.Join(dir, StableFile), checkStableKey)); err != nil {
		return Stores{}, err
	}
	if err := shrinkBolt(filepath.Join(dir, logFile), 2*int64(SizeLimit(vfs.Default, dir))); err != nil {
		return Stores{}, err
	}
	log, err := openBolt(filepath.Join(dir, logFile), logMmapBytes, false)
	if err != nil {
		return Stores{}, err
	}
	stable, err := openStable(filepath.Join(dir, StableFile))
	if err != nil {
		return Stores{}, errors.Join(err, log.Close())
	}
	return Stores{Log: log, Stable: stable, Close: func() error { return errors.Join(log.Close(), stable.Close()) }}, nil
}

// Buckets of raft-boltdb.
const (
	logBucket    = "logs"
	stableBucket = "conf"
)

// checkLogKey validates a key of the log file, which is the index of an entry.
func checkLogKey(bucket string, key []byte) error {
	if bucket != logBucket || len(key) != 8 {
		return atomicfile.Corruptf("unexpected key %q in bucket %q of the log", key, bucket)
	}
	return nil
}

// checkStableKey validates a key of the stable store. A corrupt key would look like a missing vote.
func checkStableKey(bucket string, key []byte) error {
	if bucket != stableBucket || !stableKeys[strings.TrimPrefix(string(key), checksumPrefix)] {
		return atomicfile.Corruptf("unexpected key %q in bucket %q of the votes", key, bucket)
	}
	return nil
}

// logMmapBytes is the address space (not memory) reserved for the log file: growing the map later
// must wait for readers.
const logMmapBytes = 1 << 30

// openBolt opens a bolt file, and creates it unless readOnly is set.
func openBolt(path string, mmapBytes int, readOnly bool) (store *raftboltdb.BoltStore, err error) {
	options := bbolt.Options{
		Timeout:        3 * time.Second,
		NoFreelistSync: true,
		FreelistType:   bbolt.FreelistMapType,
		ReadOnly:       readOnly,
	}
	if !readOnly {
		if err := createBolt(path, options); err != nil {
			return store, fmt.Errorf("cluster: create %s: %w", path, err)
		}
		if ^uint(0)>>32 != 0 && runtime.GOOS != "windows" { // Windows would grow the file to that size
			options.InitialMmapSize = mmapBytes
		}
	}
	err = catchFaults(func() (err error) {
		store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &options})
		return err
	})
	if errors.Is(err, berrors.ErrTimeout) {
		return store, fmt.Errorf("%w (%s is locked); stop it, or give this node its own directory",
			atomicfile.ErrInUse, path)
	}
	if err != nil {
		return store, fmt.Errorf("cluster: open %s: %w", path, err)
	}
	return store, nil
}

// createBolt creates a missing file under a temporary name, because a crash during bolt's first
// writes leaves a file that it cannot open (etcd-io/bbolt #567).
func createBolt(path string, options bbolt.Options) error {
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	unfinished := path + atomicfile.TemporarySuffix
	if err := os.Remove(unfinished); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	store, err := raftboltdb.New(raftboltdb.Options{Path: unfinished, BoltOptions: &options})
	if err != nil {
		return err
	}
	if err := store.Close(); err != nil {
		return err
	}
	if err := os.Rename(unfinished, path); err != nil {
		return err
	}
	return atomicfile.SyncDir(vfs.Default, filepath.Dir(path))
}
