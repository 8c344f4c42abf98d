package streaming

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/sdk/data"
)

// state is the directory that lets the same command line resume. It holds the job's ID with the
// fingerprint of its inputs and, without a cluster, the embedded node and the data store.
type state string

// keepState is how long an unfinished job can be resumed. Its files may be as large as its input.
const keepState = 7 * 24 * time.Hour

// openState creates or opens the state directory of this command line, which is keyed by everything
// that determines the results. It also deletes expired state.
func (c *Config) openState() (state, error) {
	cwd, err := os.Getwd()
	if err != nil {
		return "", err
	}
	root, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the directory for the job's progress: %w", err)
	}
	root = filepath.Join(root, "fanfold-mapreduce")
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > keepState {
			_ = os.RemoveAll(filepath.Join(root, e.Name()))
		}
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%#v", []any{c.Cluster, c.Remote, cwd, c.Inputs, c.Output, c.Spec, c.Files, c.SplitBytes, c.SkipLines}))
	dir := filepath.Join(root, fmt.Sprintf("%x", key[:12]))
	return state(dir), os.MkdirAll(dir, 0o700)
}

func (s state) path(name string) string { return filepath.Join(string(s), name) }

// touch protects the state of a running job from expiry.
func (s state) touch() { _ = os.Chtimes(string(s), time.Time{}, time.Now()) }

// job returns the stored job ID and fingerprint. The ID is empty if there is no job.
func (s state) job() (id, fingerprint string, err error) {
	text, err := os.ReadFile(s.path("job"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", "", err
	}
	id, fingerprint, _ = strings.Cut(string(text), " ")
	if _, err := ulid.ParseStrict(id); err != nil {
		return "", "", nil
	}
	return id, fingerprint, nil
}

// setJob stores the job ID and fingerprint durably. It is called before the job is submitted, so
// that a crash cannot leave a job unrecorded.
func (s state) setJob(ctx context.Context, id, fingerprint string) error {
	dir, err := data.Open(string(s)) // for its atomic, durable writes
	if err != nil {
		return err
	}
	file, err := dir.Create(ctx, "job")
	if err != nil {
		return err
	}
	defer file.Abort()
	if _, err := fmt.Fprint(file, id, " ", fingerprint); err != nil {
		return err
	}
	return file.Commit(true)
}
