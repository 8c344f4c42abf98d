package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/durable"
)

// HasVotes reports whether the stable store in dir contains a term or a vote. It changes nothing.
func HasVotes(dir string) (found bool, err error) {
	err = checkBolt(filepath.Join(dir, StableFile), func(bucket string, key []byte) error {
		found = true
		return checkStableKey(bucket, key)
	})
	return found, err
}

// checkLogNotLost returns durable.ErrCorrupt if dir has votes but no log. A log's files exist
// before the first term is stored. Creating them again would hide the loss, because an empty log is
// normal after a snapshot, and the node would vote without the entries that it has acknowledged.
func checkLogNotLost(dir string, kind Kind) error {
	if found, err := hasLogFiles(dir, kind); err != nil || found {
		return err
	}
	if voted, err := HasVotes(dir); err != nil || !voted {
		return err
	}
	return fmt.Errorf("cluster: %s: %w", dir, durable.Corruptf("it has the node's votes, but the log is missing"))
}

func hasLogFiles(dir string, kind Kind) (bool, error) {
	if kind == Bolt {
		return exists(filepath.Join(dir, logFile))
	}
	files, err := os.ReadDir(filepath.Join(dir, logDir))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return filepath.Ext(f.Name()) == ".wal" }), err
}
