// Package resume decides when `fanfold map` and `fanfold mapreduce` may keep the results of an
// earlier run. A [Watch] tracks the files and variables that a command names, as a [Snapshot] of
// their versions. The functions of this file manage the local state of a command line.
package resume

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// Key identifies a command line.
type Key [sha256.Size]byte

// KeyOf returns the key of the command line that parts describe.
func KeyOf(parts ...string) Key { return sha256.Sum256([]byte(strings.Join(parts, "\x00"))) }

// Name returns the key as a file name.
func (k Key) Name() string { return hex.EncodeToString(k[:12]) }

// stateName matches the names that any release has written in a Root: a Key's name, with the suffix
// of a part of its state, and the temporary files of WriteFile.
var stateName = regexp.MustCompile(`^([0-9a-f]{24}(\.(run|node|received))?|\.new-\d+)$`)

// Root creates and returns a directory of the user's cache. It deletes the state in it that has not
// been modified for longer than keep. The directory may be a link to one with other files, which
// stay.
func Root(name string, keep time.Duration) (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the directory for the job's progress: %w", err)
	}
	dir = filepath.Join(dir, name)
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if !stateName.MatchString(e.Name()) {
			continue
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > keep {
			_ = os.RemoveAll(filepath.Join(dir, e.Name()))
		}
	}
	return dir, os.MkdirAll(dir, 0o700)
}

// ErrRunning is the error of Lock if another process holds the lock.
var ErrRunning = errors.New("the same command line is already running")

// Lock creates the state directory of a command line, and locks it against other processes.
func Lock(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := vfs.Default.Lock(filepath.Join(dir, "lock"))
	if _, unopened := errors.AsType[*os.PathError](err); err != nil && !unopened {
		return nil, exit.With(exit.Conflict, "wait for it to finish", fmt.Errorf("%w (lock %s: %w)", ErrRunning, dir, err))
	}
	return lock, err
}

// WriteFile replaces a file atomically, and syncs it.
func WriteFile(path string, content []byte) error {
	return atomicfile.Replace(path, ".new-*", content, 0o600)
}

// Unseen is the notice for a failed run that is resumed although nothing visible has changed.
const Unseen = "no file or variable that the command names has changed: " +
	"if you have fixed something else that affects the kept results, such as an imported module, add --fresh"
