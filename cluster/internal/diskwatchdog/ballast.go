package diskwatchdog

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

const (
	// BallastFile is the name of the file that only occupies space in a data directory.
	BallastFile = "ballast"
	// maxBallastWrite limits what one call writes where space cannot be allocated without writing.
	maxBallastWrite = 8 << 20
)

// GrowBallast extends the ballast in dir toward size, by at most room bytes. It never shrinks it.
func GrowBallast(dir string, size, room uint64) (err error) {
	path, have := filepath.Join(dir, BallastFile), uint64(0)
	if info, err := os.Lstat(path); err == nil {
		if !info.Mode().IsRegular() { // a link would make it append to somebody else's file
			return fmt.Errorf("%s is not a regular file: move it away", path)
		}
		have = uint64(info.Size())
	}
	more := int64(min(size-min(size, have), room))
	if more == 0 {
		return nil
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := allocate(f, int64(have), more); !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	_, err = io.CopyN(f, rand.Reader, min(more, maxBallastWrite)) // zeros would take no space under compression
	return err
}

// RemoveBallast deletes the ballast in dir, if there is one, and returns its size.
func RemoveBallast(fs vfs.FS, dir string) (size uint64, err error) {
	path := fs.PathJoin(dir, BallastFile)
	info, err := atomicfile.Lstat(fs, path)
	if errors.Is(err, os.ErrNotExist) || (err == nil && !info.Mode().IsRegular()) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return uint64(info.Size()), fs.Remove(path)
}
