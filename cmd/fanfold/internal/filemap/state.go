package filemap

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
)

// note is a local file that stores the job ID of a command line, so that running the same command
// line again resumes the job.
type note struct {
	path string
	key  resume.Key
}

// keep is how long the state of an unfinished command line is kept.
const keep = 4 * 7 * 24 * time.Hour

// newNote returns the note of the command line that parts identify. It also deletes expired state.
func newNote(parts ...string) (note, error) {
	dir, err := resume.Root("fanfold-map", keep)
	key := resume.KeyOf(parts...)
	return note{filepath.Join(dir, key.Name()), key}, err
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
func (n note) write(id string) error { return resume.WriteFile(n.path, []byte(id)) }
