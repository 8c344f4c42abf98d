package backupstore

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/sdk/data"
)

// privateDir is a data.Store in a local directory whose files only their owner can access, because
// backups contain secrets.
type privateDir struct {
	data.Store
	dir string
}

func (p privateDir) Create(_ context.Context, name string) (data.Writer, error) {
	to := filepath.Join(p.dir, name)
	if strings.Contains(name, "/") {
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return nil, err
		}
	}
	f, err := os.CreateTemp(filepath.Dir(to), "."+filepath.Base(to)+"-*")
	return &privateFile{File: f, path: to}, err
}

// Remove deletes a file, and any job directories that this leaves empty.
func (p privateDir) Remove(ctx context.Context, name string) error {
	err := p.Store.Remove(ctx, name)
	for dir := path.Dir(name); strings.Contains(dir, "/") && os.Remove(filepath.Join(p.dir, dir)) == nil; {
		dir = path.Dir(dir)
	}
	return err
}

// List descends into a subdirectory only if prefix names it. Others, such as lost+found, may be
// unreadable.
func (p privateDir) List(ctx context.Context, prefix string) iter.Seq2[data.Entry, error] {
	if strings.Contains(prefix, "/") {
		return p.Store.List(ctx, prefix)
	}
	return func(yield func(data.Entry, error) bool) {
		files, err := os.ReadDir(p.dir)
		if err != nil {
			yield(data.Entry{}, err)
			return
		}
		for _, f := range files {
			if f.Type().IsRegular() && strings.HasPrefix(f.Name(), prefix) && !yield(data.Entry{Name: f.Name()}, nil) {
				return
			}
		}
	}
}

// privateFile is a temporary file that Commit renames to path.
type privateFile struct {
	*os.File
	path string
	done bool
}

func (f *privateFile) Commit(bool) error {
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), f.path); err != nil {
		return err
	}
	f.done = true
	dir, err := vfs.Default.OpenDir(filepath.Dir(f.path))
	if err != nil {
		return nil // the file is in place, but the rename cannot be made durable on this system
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func (f *privateFile) Abort() {
	if f.done {
		return
	}
	f.done = true
	if err := f.Close(); err != nil && !errors.Is(err, fs.ErrClosed) {
		return
	}
	_ = os.Remove(f.Name()) // a leftover is harmless: no command treats a dot file as a backup
}
