package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// The files of tools, such as keys and settings, differ from a node's: no lock keeps a second
// writer away, and they may be on any file system.

// syncFile is a variable so that tests can observe it and make it fail.
var syncFile = (*os.File).Sync

// Replace replaces the file at path. A concurrent reader sees the old content or the new. pattern
// names the temporary file beside it, as in os.CreateTemp.
func Replace(path, pattern string, content []byte, mode fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), pattern)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if mode != 0o600 { // the mode of CreateTemp; some file systems reject every chmod
		err = errors.Join(err, f.Chmod(mode))
	}
	if err = errors.Join(err, syncFile(f), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return trySyncDir(filepath.Dir(path))
}

// Rename renames a file within its directory, and syncs the directory.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return trySyncDir(filepath.Dir(to))
}

// trySyncDir syncs a directory where that is possible. Windows and some network file systems
// cannot, which must not make them unusable.
func trySyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err == nil {
		err = errors.Join(syncFile(dir), dir.Close())
	}
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
