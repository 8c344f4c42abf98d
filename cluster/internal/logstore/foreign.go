package logstore

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// walFile matches the names that package wal writes.
var walFile = regexp.MustCompile(`^(synced|[0-9a-f]{16}\.wal)$`)

// FindForeign examines a raft directory that is not known to be a node's. It returns the path of
// something that Open would overwrite or adopt although it is not this node's, or "".
//
// A node writes its identity before it votes or stores an entry, and creates the stable store before
// its log. So votes here belong to another program that uses hashicorp/raft, or, behind a symbolic
// link, to another node.
func FindForeign(dir string) (string, error) {
	stable := filepath.Join(dir, StableFile)
	found, err := exists(stable)
	if err != nil {
		return "", err
	}
	ok, err := isBolt(stable, rejectKey)
	if !ok {
		return stable, err
	}
	if found {
		return "", nil
	}
	log := filepath.Join(dir, logFile)
	if ok, err := isBolt(log, rejectKey); !ok {
		return log, err
	}
	for _, unfinished := range []string{stable + atomicfile.TemporarySuffix, log + atomicfile.TemporarySuffix} {
		if ok, err := isPartOfBolt(unfinished); !ok {
			return unfinished, err
		}
	}
	return findWAL(filepath.Join(dir, logDir))
}

// rejectKey makes isBolt accept only an empty file.
func rejectKey(string, []byte) error { return atomicfile.ErrCorrupt }

// isBolt reports whether path is missing, or is a valid bolt file whose keys pass a check.
func isBolt(path string, key func(bucket string, key []byte) error) (bool, error) {
	err := checkBolt(path, key)
	if errors.Is(err, atomicfile.ErrCorrupt) {
		return false, nil
	}
	return err == nil, err
}

// isPartOfBolt reports whether path is missing, or can be what a crash in createBolt leaves.
func isPartOfBolt(path string) (bool, error) {
	info, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) {
		return true, nil
	}
	if err != nil || !info.Mode().IsRegular() {
		return false, err
	}
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	var head, zeros [boltHeader + 4]byte
	if _, err := f.ReadAt(head[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return head == zeros || binary.NativeEndian.Uint32(head[boltHeader:]) == boltMagic, nil
}

// findWAL returns the path of a file that a WAL in dir would take for its own, or dir itself if it
// is not a directory.
func findWAL(dir string) (string, error) {
	info, err := os.Stat(dir)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	if err != nil || !info.IsDir() {
		return dir, err
	}
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if walFile.MatchString(f.Name()) {
			return filepath.Join(dir, f.Name()), nil
		}
	}
	return "", err
}
