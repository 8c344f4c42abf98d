// Package atomicfile (server internals) writes the small files and directories of nodes and tools
// so that they survive a power failure.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrCorrupt marks invalid file content, as opposed to a failing disk. A restart does not help.
var ErrCorrupt = errors.New("the file is corrupt")

// ErrInUse marks a file that another process has locked.
var ErrInUse = errors.New("cluster: the data directory is in use by another process")

// Corruptf returns an ErrCorrupt with details.
func Corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// Lstat is like fs.Stat, but does not follow a symbolic link. A node writes no links, and package
// vfs cannot detect them.
func Lstat(fs vfs.FS, path string) (os.FileInfo, error) {
	if vfs.Root(fs) == vfs.Default {
		return os.Lstat(path)
	}
	return fs.Stat(path)
}

// ReadFile reads a small file.
func ReadFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// TemporarySuffix ends the name under which a file is written before it is complete.
const TemporarySuffix = ".tmp"

// WriteFile replaces dir/name atomically and durably.
func WriteFile(fs vfs.FS, dir, name string, content []byte) error {
	if err := WriteTemporary(fs, dir, name, content); err != nil {
		return err
	}
	return CommitTemporary(fs, dir, name)
}

// WriteTemporary is the first half of WriteFile. It does not change dir/name.
func WriteTemporary(fs vfs.FS, dir, name string, content []byte) error {
	f, err := fs.Create(fs.PathJoin(dir, name+TemporarySuffix), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

// CommitTemporary replaces dir/name with the file from WriteTemporary.
func CommitTemporary(fs vfs.FS, dir, name string) error {
	if err := fs.Rename(fs.PathJoin(dir, name+TemporarySuffix), fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return SyncDir(fs, dir)
}

// MakeDir creates a directory and its missing parents, and syncs each before creating the next. It
// also syncs one that exists, because its creator may have crashed before doing so.
func MakeDir(fs vfs.FS, path string) error {
	parent := fs.PathDir(path)
	if _, err := fs.Stat(path); !errors.Is(err, os.ErrNotExist) {
		if err = SyncDir(fs, parent); errors.Is(err, os.ErrPermission) {
			return nil // an unreadable parent belongs to another user, who created path
		}
		return err
	}
	if parent != path {
		if err := MakeDir(fs, parent); err != nil {
			return err
		}
	}
	if err := fs.MkdirAll(path, 0o700); err != nil {
		return err
	}
	return SyncDir(fs, parent)
}

// SyncDir makes the entries of a directory durable.
func SyncDir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
