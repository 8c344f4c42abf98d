package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// dirStore is a Store in a directory. It writes each file under a hidden temporary name in the
// target directory, and renames it on commit.
type dirStore string

func (f dirStore) path(name string) string { return filepath.Join(string(f), filepath.FromSlash(name)) }

func (f dirStore) Create(_ context.Context, name string) (Writer, error) {
	path := f.path(name)
	dir := filepath.Dir(path)
	prefix := fmt.Sprintf("%s%.*s-", mapreduce.TempPrefix, mapreduce.TempNameLen, filepath.Base(path))
	file, err := createTemp(dir, prefix)
	if errors.Is(err, fs.ErrNotExist) { // RemoveFiles has deleted the directory while it was empty
		file, err = createTemp(dir, prefix)
	}
	if err != nil {
		return nil, err
	}
	return &dirWriter{File: file, path: path}, nil
}

// createTemp leaves the permissions to the umask, because other workers may run as other users.
// os.CreateTemp would make the file private.
func createTemp(dir, prefix string) (file *os.File, err error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, err
	}
	const maxTries = 100
	for range maxTries {
		path := filepath.Join(dir, fmt.Sprint(prefix, rand.Uint32()))
		file, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o666)
		if !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return file, err
}

type dirWriter struct {
	*os.File
	path string
	done bool
}

// CreateDurable is Create for a large file that will be committed durably. A directory syncs it
// while it is written, so that the task does not wait for the whole file at the end.
func CreateDurable(ctx context.Context, store Store, name string) (Writer, error) {
	w, err := store.Create(ctx, name)
	if local, ok := w.(*dirWriter); ok {
		early := &syncingWriter{Writer: w, sync: local.Sync}
		early.syncs.SetLimit(1)
		return early, err
	}
	return w, err
}

type syncingWriter struct {
	Writer
	sync     func() error
	syncs    errgroup.Group
	unsynced int
}

func (w *syncingWriter) Write(b []byte) (int, error) {
	const interval = 4 << 20
	if w.unsynced += len(b); w.unsynced >= interval && w.syncs.TryGo(w.sync) {
		w.unsynced = 0
	}
	return w.Writer.Write(b)
}

// Commit fails if any sync has, because the system reports a lost write only once.
func (w *syncingWriter) Commit(durable bool) error {
	if err := w.syncs.Wait(); err != nil {
		return err
	}
	return w.Writer.Commit(durable)
}

func (w *dirWriter) Commit(durable bool) error {
	var err error
	if durable {
		err = w.Sync()
	}
	if err = errors.Join(err, w.Close()); err == nil {
		err = os.Rename(w.Name(), w.path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(w.Name()))
	}
	w.done = true
	if durable {
		return SyncDir(filepath.Dir(w.path))
	}
	return nil
}

func (w *dirWriter) Abort() {
	if !w.done {
		w.done = true
		_ = w.Close()
		_ = os.Remove(w.Name())
	}
}

// SyncDir makes a rename in dir durable, on systems that can sync a directory.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := d.Sync(); err != nil && !errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, fs.ErrInvalid) && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return nil
}

func (f dirStore) Read(_ context.Context, name string, from, n int64) (io.ReadCloser, error) {
	file, err := os.Open(f.path(name))
	if err != nil {
		return nil, err
	}
	if from > 0 {
		if _, err := file.Seek(from, io.SeekStart); err != nil {
			return nil, errors.Join(err, file.Close())
		}
	}
	if n < 0 {
		return file, nil
	}
	return &section{Reader: io.LimitReader(file, n), Closer: file}, nil
}

type section struct {
	io.Reader
	io.Closer
}

func (f dirStore) List(_ context.Context, prefix string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		top := filepath.Clean(f.path(prefix))
		if prefix != "" && !strings.HasSuffix(prefix, "/") {
			top = filepath.Dir(top)
		}
		// The trailing separator makes WalkDir follow top if it is a symbolic link.
		top += string(filepath.Separator)
		err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			rel, err := filepath.Rel(string(f), path)
			name := filepath.ToSlash(rel)
			if err == nil && d.IsDir() && path != top && !strings.HasPrefix(name, prefix) {
				return fs.SkipDir
			}
			if err != nil || d.IsDir() || !strings.HasPrefix(name, prefix) {
				return err
			}
			info, err := d.Info()
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return err
			}
			if !yield(Entry{Name: name, Size: info.Size(), Changed: info.ModTime()}, nil) {
				return fs.SkipAll
			}
			return nil
		})
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

// Remove implements Store. Removing a directory also removes the uncommitted files in it.
func (f dirStore) Remove(_ context.Context, name string) error {
	if path := strings.Trim(name, "/"); path == "" || slices.Contains(strings.Split(path, "/"), "..") {
		return fmt.Errorf("remove %q from %s: invalid file name", name, string(f))
	}
	if strings.HasSuffix(name, "/") {
		return os.RemoveAll(f.path(name))
	}
	if err := os.Remove(f.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveFiles implements mapreduce.BatchRemover. It deletes no symbolic link, because Fanfold
// creates none.
func (f dirStore) RemoveFiles(ctx context.Context, dir string, names []string) error {
	for _, name := range names {
		if info, err := os.Lstat(f.path(name)); err == nil && !info.Mode().IsRegular() {
			continue
		}
		if err := f.Remove(ctx, name); err != nil {
			return err
		}
	}
	f.removeEmpty(dir)
	return nil
}

// removeEmpty deletes a directory of a job, and those below it, as far as they are empty.
func (f dirStore) removeEmpty(dir string) {
	if info, err := os.Lstat(f.path(dir)); err != nil || !info.IsDir() || !mapreduce.IsJobDir(dir) {
		return
	}
	entries, _ := os.ReadDir(f.path(dir))
	for _, e := range entries {
		if e.IsDir() {
			f.removeEmpty(dir + e.Name() + "/")
		}
	}
	_ = os.Remove(f.path(dir)) // fails unless it is empty
}
