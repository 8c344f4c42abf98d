package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// HasVotes reports whether the stable store in dir contains a term or a vote. It changes nothing.
func HasVotes(dir string) (found bool, err error) {
	err = checkBolt(filepath.Join(dir, StableFile), func(bucket string, key []byte) error {
		found = true
		return checkStableKey(bucket, key)
	})
	return found, err
}

// checkLogNotLost returns atomicfile.ErrCorrupt if dir has votes but no log. A log's files exist
// before the first term is stored. Creating them again would hide the loss, because an empty log is
// normal after a snapshot, and the node would vote without the entries that it has acknowledged.
func checkLogNotLost(dir string, kind Kind) error {
	if found, err := hasLogFiles(dir, kind); err != nil || found {
		return err
	}
	if voted, err := HasVotes(dir); err != nil || !voted {
		return err
	}
	return fmt.Errorf("cluster: %s: %w", dir, atomicfile.Corruptf("it has the node's votes, but the log is missing"))
}

// The sync mark of package wal says where the log must end. Its file has this size before the first term is
// stored, and keeps it even if a power failure tears its content.
const (
	markFile  = "synced"
	markBytes = 24
)

// checkMarkNotLost returns atomicfile.ErrCorrupt if dir has votes and a WAL without its sync mark. Whatever has
// taken that file, such as an interrupted copy, may have taken the end of the log too.
func checkMarkNotLost(dir string) error {
	if isWAL, err := exists(filepath.Join(dir, logDir)); err != nil || !isWAL {
		return err
	}
	path := filepath.Join(dir, logDir, markFile)
	info, err := os.Stat(path)
	if (err == nil && info.Size() >= markBytes) || (err != nil && !errors.Is(err, os.ErrNotExist)) {
		return err
	}
	if voted, err := HasVotes(dir); err != nil || !voted {
		return err
	}
	return fmt.Errorf("cluster: %s: %w", path, atomicfile.Corruptf("it is missing or cut short, so the log may be too"))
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
