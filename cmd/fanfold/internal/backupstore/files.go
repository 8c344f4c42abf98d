package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
)

// Files in the data store are immutable, so each is copied to filesDir once and shared by all
// backups. When a file disappears from the data store, a tombstone in goneDir records the time. The
// copy is deleted together with the last backup that is older than the tombstone.
const (
	filesDir = "files/"
	goneDir  = "gone/"
)

// jobFilePrefixes are the parts of the data store that jobs refer to. Everything else there is
// recomputed if it is missing, and needs no backup.
var jobFilePrefixes = []string{"jobs/", "large/"}

// filesIn lists the jobs' files under dir in a store, keyed by their names relative to dir.
func filesIn(ctx context.Context, store data.Store, dir string) (map[string]data.Entry, error) {
	all := map[string]data.Entry{}
	for _, prefix := range jobFilePrefixes {
		for e, err := range store.List(ctx, dir+prefix) {
			if err != nil {
				return nil, err
			}
			if fs.ValidPath(e.Name) && !strings.HasPrefix(path.Base(e.Name), ".") { // a dot file is still being written
				all[strings.TrimPrefix(e.Name, dir)] = e
			}
		}
	}
	return all, nil
}

// CopyFiles copies new files from v.Files to the repository, and writes tombstones for deleted
// ones.
func (v *Vault) CopyFiles(ctx context.Context) error { return v.syncFiles(ctx, true) }

// syncFiles implements CopyFiles. It reuses the cached listing of the repository unless relist is
// set, because buckets charge for each listing.
func (v *Vault) syncFiles(ctx context.Context, relist bool) error {
	if v.Files == nil {
		return nil
	}
	v.copyMu.Lock()
	defer v.copyMu.Unlock()
	if relist || v.copies == nil {
		if err := v.listCopies(ctx); err != nil {
			return err
		}
	}
	files, err := filesIn(ctx, v.Files, "")
	if err != nil {
		return err
	}
	for name, e := range files {
		_, copied := v.copies[name]
		_, back := v.gone[name]
		if copied && !back {
			continue
		}
		// A file that has reappeared is copied again, because another process may have deleted the
		// copy.
		err := v.copyFile(ctx, e)
		if errors.Is(err, errVanished) {
			continue
		} else if back && err == nil {
			err = v.store.Remove(ctx, goneDir+name)
		}
		if err != nil {
			return fmt.Errorf("copy %s from the data store: %w", name, err)
		}
		v.copies[name] = e
		delete(v.gone, name)
	}
	for name, e := range v.copies {
		_, there := files[name]
		if _, marked := v.gone[name]; there || marked {
			continue
		}
		tombstone := backup.Header{Name: name, Taken: time.Now().UTC()}
		if _, err := v.Write(ctx, goneDir+name, backup.File, tombstone, func(io.Writer) error { return nil }); err != nil {
			return err
		}
		v.gone[name] = e
	}
	return nil
}

func (v *Vault) listCopies(ctx context.Context) error {
	v.copies = nil
	copies, err := filesIn(ctx, v.store, filesDir)
	if err == nil {
		v.gone, err = filesIn(ctx, v.store, goneDir)
	}
	if err == nil {
		err = v.checkKey(ctx, copies)
	}
	if err == nil {
		v.copies = copies
	}
	return err
}

// errVanished reports a file that its job deleted before it could be copied.
var errVanished = errors.New("the file is gone")

// checkKey verifies that one of the existing copies uses v.Key. All backups share the copies, so a
// backup with a different key could not be restored with its files.
func (v *Vault) checkKey(ctx context.Context, copies map[string]data.Entry) error {
	for _, e := range copies {
		if err := v.verifyKey(ctx, e.Name, backup.File); errors.Is(err, backup.ErrKey) {
			return fmt.Errorf("the existing files are encrypted with a different key: use a new directory for a new key: %w", err)
		} else if transient(err) {
			return err
		}
		break
	}
	return nil
}

func (v *Vault) copyFile(ctx context.Context, e data.Entry) error {
	f, err := v.Files.Read(ctx, e.Name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return errVanished
	} else if err != nil {
		return err
	}
	defer f.Close()
	_, err = v.Write(ctx, filesDir+e.Name, backup.File, backup.Header{Name: e.Name, Size: e.Size, Taken: time.Now().UTC()}, func(w io.Writer) error {
		return copyExact(w, f, e.Size)
	})
	return err
}

func copyExact(to io.Writer, from io.Reader, size int64) error {
	n, err := io.Copy(to, from)
	if err == nil && n != size {
		return fmt.Errorf("%w (got %d of %d bytes)", backup.ErrDamaged, n, size)
	}
	return err
}

// removeGone deletes the copies and tombstones of files that disappeared before the given time.
func (v *Vault) removeGone(ctx context.Context, before time.Time) error {
	v.copyMu.Lock()
	defer v.copyMu.Unlock()
	v.copies = nil
	gone, err := filesIn(ctx, v.store, goneDir)
	for name := range gone {
		h, err := v.header(ctx, goneDir+name, backup.File)
		if err == nil && h.Taken.Before(before) {
			err = errors.Join(v.store.Remove(ctx, filesDir+name), v.store.Remove(ctx, goneDir+name))
		}
		if err != nil && !archived(err) {
			return err
		}
	}
	return err
}

// CountFiles returns the number of copied files.
func (v *Vault) CountFiles(ctx context.Context) (int, error) {
	copies, err := filesIn(ctx, v.store, filesDir)
	return len(copies), err
}

// CheckFiles verifies every copied file by reading it, and returns their number.
func (v *Vault) CheckFiles(ctx context.Context) (int, error) {
	copies, err := filesIn(ctx, v.store, filesDir)
	for name := range copies {
		if err := v.readFile(ctx, name, io.Discard); corrupt(err) {
			return 0, exit.With(exit.Corruption, "delete that copy: the next backup with --files recreates it", err)
		} else if err != nil {
			return 0, err
		}
	}
	return len(copies), err
}

// RestoreFiles restores the files that are missing from v.Files, and returns how many it restored.
// It continues past damaged copies and reports them together at the end.
func (v *Vault) RestoreFiles(ctx context.Context) (n int, damaged error) {
	copies, errCopies := filesIn(ctx, v.store, filesDir)
	files, err := filesIn(ctx, v.Files, "")
	if err := errors.Join(err, errCopies); err != nil {
		return 0, err
	}
	for name := range copies {
		if _, there := files[name]; there {
			continue
		}
		switch err := v.restoreFile(ctx, name); {
		case err == nil:
			n++
		case corrupt(err):
			damaged = errors.Join(damaged, err)
		default:
			return n, err
		}
	}
	return n, damaged
}

func (v *Vault) restoreFile(ctx context.Context, name string) error {
	w, err := v.Files.Create(ctx, name)
	if err != nil {
		return err
	}
	defer w.Abort()
	if err := v.readFile(ctx, name, w); err != nil {
		return err
	}
	return w.Commit(true)
}

func (v *Vault) readFile(ctx context.Context, name string, to io.Writer) error {
	return v.Read(ctx, filesDir+name, backup.File, func(h backup.Header, r io.Reader) error {
		if h.Name != name {
			return fmt.Errorf("%w (it is a copy of %q)", backup.ErrDamaged, h.Name)
		}
		return copyExact(to, r, h.Size)
	})
}
