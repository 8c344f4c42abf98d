package filemap

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
)

// note is a local file that stores the job ID of a command line, so that running the same command
// line again resumes the job.
type note struct {
	path string
	key  [32]byte
}

// newNote returns the note of the command line that parts identify. It also deletes expired state.
func newNote(parts ...string) (note, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return note{}, fmt.Errorf("find the directory for the job's progress: %w", err)
	}
	dir = filepath.Join(dir, "fanfold-map")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return note{}, err
	}
	sweep(dir)
	key := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return note{filepath.Join(dir, hex.EncodeToString(key[:12])), key}, nil
}

// keep is how long a failed job remains available for resuming.
const keep = 7 * 24 * time.Hour

// sweep deletes the entries of dir that have not been modified for four times keep.
func sweep(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 4*keep {
			_ = os.RemoveAll(filepath.Join(dir, e.Name()))
		}
	}
}

// job returns the stored job ID, or "" if there is none.
func (n note) job() (string, error) {
	id, err := os.ReadFile(n.path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if _, bad := ulid.ParseStrict(string(id)); bad != nil {
		return "", err // corrupted by a power failure: start a new job
	}
	return string(id), err
}

// write stores a job ID durably. It is called before the job is submitted, so that a crash cannot
// leave a job without a note.
func (n note) write(id string) error {
	file, err := os.CreateTemp(filepath.Dir(n.path), ".new-*")
	if err != nil {
		return err
	}
	_, err = file.WriteString(id)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), n.path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return nil
}
