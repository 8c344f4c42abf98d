package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/storefiles"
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
		if back && err == nil {
			err = v.removeTombstone(ctx, name)
		}
		switch {
		case errors.Is(err, errVanished):
			continue
		case errors.Is(err, errForeign):
			v.Note("warning: %s is not backed up: %v", name, err)
		case err != nil:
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
		if err := v.writeTombstone(ctx, name); err != nil {
			return err
		}
		v.gone[name] = e
	}
	return nil
}

// errForeign reports a file under filesDir or goneDir that must be neither deleted nor replaced.
var errForeign = errors.New("it is damaged, or was not written by `fanfold backup`")

// ownHeader returns the header of a copy or tombstone, or errForeign. Any name is possible in their
// directories, so only a header that repeats the name shows that Fanfold wrote the file there.
func (v *Vault) ownHeader(ctx context.Context, dir, name string) (backup.Header, error) {
	if !v.isLink(dir + name) {
		h, err := v.header(ctx, dir+name, backup.File)
		if err == nil && h.Name == name || err != nil && !errors.Is(err, backup.ErrDamaged) {
			return h, err
		}
	}
	return backup.Header{}, fmt.Errorf("%s is in the way: %w", v.Path(dir+name), errForeign)
}

// isForeign reports whether a file under filesDir or goneDir is known not to be Fanfold's.
func (v *Vault) isForeign(ctx context.Context, dir, name string) bool {
	_, err := v.ownHeader(ctx, dir, name)
	return errors.Is(err, errForeign)
}

// writeTombstone records that the original of a copy has disappeared. The tombstone is never dated
// before an existing backup, even if the clock has gone backwards: that backup may need the copy.
func (v *Vault) writeTombstone(ctx context.Context, name string) error {
	if v.isForeign(ctx, filesDir, name) || v.isForeign(ctx, goneDir, name) {
		return nil
	}
	if v.latest.IsZero() {
		all, err := v.catalog(ctx)
		if err != nil {
			return err
		}
		v.latest = time.Now()
		for _, b := range all {
			if b.err == nil && b.Taken.After(v.latest) {
				v.latest = b.Taken
			}
		}
	}
	tombstone := backup.Header{Name: name, Taken: time.Now().UTC()}
	if v.latest.After(tombstone.Taken) {
		tombstone.Taken = v.latest.UTC()
	}
	_, err := v.write(ctx, goneDir+name, backup.File, tombstone, func(io.Writer) error { return nil })
	return err
}

func (v *Vault) removeTombstone(ctx context.Context, name string) error {
	if v.isForeign(ctx, goneDir, name) {
		return nil
	}
	return v.store.Remove(ctx, goneDir+name)
}

func (v *Vault) listCopies(ctx context.Context) error {
	v.copies = nil
	v.latest = time.Time{}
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
		} else if !errors.Is(err, backup.ErrDamaged) { // which says nothing about the key
			break
		}
	}
	return nil
}

func (v *Vault) copyFile(ctx context.Context, e data.Entry) error {
	// A listing omits the files behind a link to a directory.
	if _, err := v.ownHeader(ctx, filesDir, e.Name); errors.Is(err, errForeign) {
		return err
	}
	f, err := v.Files.Read(ctx, e.Name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return errVanished
	} else if err != nil {
		return err
	}
	defer f.Close()
	// Fanfold creates no symbolic links, and a listing has the size of the link, not of its target.
	if local, ok := f.(*os.File); ok {
		if info, err := os.Lstat(local.Name()); err == nil && !info.Mode().IsRegular() {
			return errVanished
		}
	}
	h := backup.Header{Name: e.Name, Size: e.Size, Taken: time.Now().UTC()}
	_, err = v.write(ctx, filesDir+e.Name, backup.File, h, func(w io.Writer) error {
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
			return 0, exit.With(exit.Corruption, "move it away: the next backup with --files copies it again", err)
		} else if err != nil {
			return 0, err
		}
	}
	return len(copies), err
}

// RestoreFiles restores the files that are missing from v.Files, and returns how many it restored.
// cluster is the one that was backed up. It continues past damaged copies and reports them together
// at the end.
func (v *Vault) RestoreFiles(ctx context.Context, cluster string) (n int, damaged error) {
	copies, errCopies := filesIn(ctx, v.store, filesDir)
	files, err := filesIn(ctx, v.Files, "")
	if err := errors.Join(err, errCopies); err != nil {
		return 0, err
	}
	for name := range copies {
		// That cluster may have been forgotten since, and then nobody would remove its hold again.
		if hold, ok := storefiles.ParseHold(name); ok && hold.Cluster != cluster {
			continue
		}
		// The listing omits files behind a link to a directory, and those that a running cluster has
		// written since.
		if _, there := files[name]; there || exists(ctx, v.Files, name) {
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
