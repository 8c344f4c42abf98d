package streaming

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
)

// state is the directory that lets a command line resume. It holds a checkpoint and, without a
// cluster, the embedded node and the data store.
type state struct {
	dir   string
	own   string // the directory of the whole command line; it differs from dir if that is shared
	locks []io.Closer
}

// checkpoint names the job of a command line, and what its results were computed from.
type checkpoint struct {
	Job string `json:"job"`
	// Origin is the job that ran the map phase. It differs from Job after the reducer has changed.
	Origin string `json:"origin"`
	Store  string `json:"store"` // the value of FANFOLD_DATA
	Inputs string `json:"inputs"`
	// Remote is a hash of the Spec and the names of the shipped files, which a job cannot change.
	Remote  string          `json:"remote,omitempty"`
	Map     resume.Snapshot `json:"map"`
	Reducer string          `json:"reducer"`
	Reduce  resume.Snapshot `json:"reduce"`
	Outputs resume.Outputs  `json:"outputs"`
	// CopySlow is the setting with which Job was submitted.
	CopySlow bool `json:"copy_slow,omitempty"`
	// Export is the job with which the workers write the output, once there is one.
	Export string `json:"export,omitempty"`
	// Rules is the currentRules of the release that submitted Job.
	Rules int `json:"rules,omitempty"`
}

// currentRules increases when the same command line gives other results. Up to release 0.9, lines
// kept their carriage returns, and a mapper succeeded although a stage of its pipeline had failed.
const currentRules = 1

// keepState is how long an unfinished job can be resumed. Its files may be as large as its input.
const keepState = 7 * 24 * time.Hour

// openState locks the state of this command line. Command lines that differ only in their reducer's
// command share a directory unless they run at the same time, so that correcting that command
// keeps the results of the map phase. It also deletes expired state.
func (c *Config) openState() (*state, error) {
	cwd, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	root, err := resume.Root("fanfold-mapreduce", keepState)
	if err != nil {
		return nil, err
	}
	spec := c.Spec
	spec.Env, spec.Timeout = nil, 0
	dirOf := func(spec Spec) string {
		return filepath.Join(root, resume.KeyOf(c.identity(cwd, spec)).Name())
	}
	own := dirOf(spec)
	lock, err := resume.Lock(own)
	if err != nil {
		return nil, err
	}
	s := &state{dir: own, own: own, locks: []io.Closer{lock}}
	// A built-in reducer also changes what the map phase writes.
	if _, err := os.Stat(s.path("checkpoint")); err != nil && !isBuiltin(spec.Reducer) {
		spec.Reducer = "\x00"
		if lock, err := resume.Lock(dirOf(spec)); err == nil {
			s.dir, s.locks = dirOf(spec), append(s.locks, lock)
		}
	}
	return s, nil
}

// close releases the state, and deletes it if there is nothing to resume.
func (s *state) close(finished bool) (err error) {
	if finished {
		_ = os.Remove(s.path("checkpoint")) // first, so that no other process resumes what is being deleted
	}
	for _, lock := range s.locks {
		err = errors.Join(err, lock.Close())
	}
	if finished {
		err = errors.Join(err, os.RemoveAll(s.dir), os.RemoveAll(s.own))
	}
	return err
}

func (s *state) path(name string) string { return filepath.Join(s.dir, name) }

// touch protects the state of a running job from expiry.
func (s *state) touch() {
	_ = os.Chtimes(s.dir, time.Time{}, time.Now())
	_ = os.Chtimes(s.own, time.Time{}, time.Now())
}

// load returns the checkpoint, which has no Job if there is none or if it is damaged.
func (s *state) load() (c checkpoint, err error) {
	doc, err := os.ReadFile(s.path("checkpoint"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	if json.Unmarshal(doc, &c) != nil || c.Outputs == nil {
		return checkpoint{Outputs: resume.Outputs{}}, nil
	}
	return c, nil
}

// save stores the checkpoint durably. It is called before a job is created, so that a crash cannot
// leave a job unrecorded.
func (s *state) save(c checkpoint) error {
	doc, err := json.Marshal(c)
	if err == nil {
		err = resume.WriteFile(s.path("checkpoint"), doc)
	}
	if err != nil {
		return fmt.Errorf("save the job's progress for resuming: %w", err)
	}
	return nil
}
