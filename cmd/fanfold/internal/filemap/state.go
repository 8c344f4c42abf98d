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

// note is a file of this machine that remembers the job of a command line, so that the same one typed again goes on with it.
type note struct {
	path string
	key  [32]byte
}

// newNote finds the note of a command line. What is in parts tells command lines apart.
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

// keep is how long a job that has failed is there to go on with.
const keep = 7 * 24 * time.Hour

func sweep(dir string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 4*keep {
			_ = os.RemoveAll(filepath.Join(dir, e.Name()))
		}
	}
}

// job is the id that was written; "" is none.
func (n note) job() (string, error) {
	id, err := os.ReadFile(n.path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if _, bad := ulid.ParseStrict(string(id)); bad != nil {
		return "", err // torn by a power cut: a new job begins
	}
	return string(id), err
}

// write is called before the job is submitted, so that none is ever forgotten.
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
