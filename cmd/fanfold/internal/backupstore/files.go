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
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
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

// CopyFiles copies new files from repo.Files to the repository, and writes tombstones for deleted
// ones.
func (repo *Repository) CopyFiles(ctx context.Context) error { return repo.syncFiles(ctx, true) }

// syncFiles implements CopyFiles. It reuses the cached listing of the repository unless relist is
// set, because buckets charge for each listing.
func (repo *Repository) syncFiles(ctx context.Context, relist bool) error {
	if repo.Files == nil {
		return nil
	}
	repo.copyMu.Lock()
	defer repo.copyMu.Unlock()
	if relist || repo.copies == nil {
		if err := repo.listCopies(ctx); err != nil {
			return err
		}
	}
	files, err := filesIn(ctx, repo.Files, "")
	if err != nil {
		return err
	}
	for name, e := range files {
		_, copied := repo.copies[name]
		_, back := repo.gone[name]
		if copied && !back {
			continue
		}
		// A file that has reappeared is copied again, because another process may have deleted the
		// copy.
		err := repo.copyFile(ctx, e)
		if back && err == nil {
			err = repo.removeTombstone(ctx, name)
		}
		switch {
		case errors.Is(err, errVanished):
			continue
		case errors.Is(err, errForeign):
			repo.Note("warning: %s is not backed up: %v", name, err)
		case err != nil:
			return fmt.Errorf("copy %s from the data store: %w", name, err)
		}
		repo.copies[name] = e
		delete(repo.gone, name)
	}
	for name, e := range repo.copies {
		_, there := files[name]
		if _, marked := repo.gone[name]; there || marked {
			continue
		}
		if err := repo.writeTombstone(ctx, name); err != nil {
			return err
		}
		repo.gone[name] = e
	}
	repo.rekeyed = true
	return nil
}

// errForeign reports a file under filesDir or goneDir that must be neither deleted nor replaced.
var errForeign = errors.New("it is damaged, or was not written by `fanfold backup`")

// ownHeader returns the header of a copy or tombstone, or errForeign. Any name is possible in their
// directories, so only a header that repeats the name shows that Fanfold wrote the file there.
func (repo *Repository) ownHeader(ctx context.Context, dir, name string) (backup.Header, error) {
	if !repo.isLink(dir + name) {
		h, err := repo.header(ctx, dir+name, backup.File)
		if (err == nil && h.Name == name) || (err != nil && !errors.Is(err, backup.ErrDamaged)) {
			return h, err
		}
	}
	return backup.Header{}, fmt.Errorf("%s is in the way: %w", repo.Path(dir+name), errForeign)
}

// isForeign reports whether a file under filesDir or goneDir is known not to be Fanfold's.
func (repo *Repository) isForeign(ctx context.Context, dir, name string) bool {
	_, err := repo.ownHeader(ctx, dir, name)
	return errors.Is(err, errForeign)
}

// writeTombstone records that the original of a copy has disappeared. The tombstone is never dated
// before an existing backup, even if the clock has gone backwards: that backup may need the copy.
func (repo *Repository) writeTombstone(ctx context.Context, name string) error {
	if repo.isForeign(ctx, filesDir, name) || repo.isForeign(ctx, goneDir, name) {
		return nil
	}
	if repo.latest.IsZero() {
		all, err := repo.catalog(ctx)
		if err != nil {
			return err
		}
		repo.latest = time.Now()
		for _, b := range all {
			if b.err == nil && b.Taken.After(repo.latest) {
				repo.latest = b.Taken
			}
		}
	}
	tombstone := backup.Header{Name: name, Taken: time.Now().UTC()}
	if repo.latest.After(tombstone.Taken) {
		tombstone.Taken = repo.latest.UTC()
	}
	_, err := repo.write(ctx, goneDir+name, backup.File, tombstone, func(io.Writer) error { return nil })
	return err
}

func (repo *Repository) removeTombstone(ctx context.Context, name string) error {
	if repo.isForeign(ctx, goneDir, name) {
		return nil
	}
	return repo.store.Remove(ctx, goneDir+name)
}

func (repo *Repository) listCopies(ctx context.Context) error {
	repo.copies = nil
	repo.latest = time.Time{}
	copies, err := filesIn(ctx, repo.store, filesDir)
	if err == nil {
		repo.gone, err = filesIn(ctx, repo.store, goneDir)
	}
	if err == nil && repo.Key.ID() != "" {
		err = repo.rekeyCopies(ctx, copies)
	} else if err == nil {
		err = repo.checkKey(ctx, copies)
	}
	if err == nil {
		repo.copies = copies
	}
	return err
}

// errVanished reports a file that its job deleted before it could be copied.
var errVanished = errors.New("the file is gone")

// checkKey verifies that one of the existing copies uses repo.Key. All backups share the copies, so a
// backup with a different key could not be restored with its files.
func (repo *Repository) checkKey(ctx context.Context, copies map[string]data.Entry) error {
	for _, e := range copies {
		if err := repo.verifyKey(ctx, e.Name, backup.File); errors.Is(err, backup.ErrKey) {
			return fmt.Errorf("the existing files are encrypted with a different key: use a new directory for a new key: %w",
				err)
		} else if transient(err) {
			return err
		} else if !errors.Is(err, backup.ErrDamaged) { // which says nothing about the key
			break
		}
	}
	return nil
}

func (repo *Repository) copyFile(ctx context.Context, e data.Entry) error {
	// A listing omits the files behind a link to a directory.
	if _, err := repo.ownHeader(ctx, filesDir, e.Name); errors.Is(err, errForeign) {
		return err
	}
	f, err := repo.Files.Read(ctx, e.Name, 0, -1)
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
	_, err = repo.write(ctx, filesDir+e.Name, backup.File, h, func(w io.Writer) error {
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
func (repo *Repository) CountFiles(ctx context.Context) (int, error) {
	copies, err := filesIn(ctx, repo.store, filesDir)
	return len(copies), err
}

// CheckFiles verifies every copied file by reading it, and returns their number.
func (repo *Repository) CheckFiles(ctx context.Context) (int, error) {
	copies, err := filesIn(ctx, repo.store, filesDir)
	for name := range copies {
		if err := repo.readFile(ctx, name, io.Discard); corrupt(err) {
			return 0, exit.With(exit.Corruption, "move it away: the next backup with --files copies it again", err)
		} else if err != nil {
			return 0, err
		}
	}
	return len(copies), err
}

// RestoreFiles restores the files that are missing from repo.Files, and returns how many it restored.
// cluster is the one that was backed up. It continues past damaged copies and reports them together
// at the end.
func (repo *Repository) RestoreFiles(ctx context.Context, cluster string) (n int, damaged error) {
	copies, errCopies := filesIn(ctx, repo.store, filesDir)
	files, err := filesIn(ctx, repo.Files, "")
	if err := errors.Join(err, errCopies); err != nil {
		return 0, err
	}
	for name := range copies {
		// That cluster may have been forgotten since, and then nobody would remove its hold again.
		if hold, ok := mapreduce.ParseHold(name); ok && hold.Cluster != cluster {
			continue
		}
		// The listing omits files behind a link to a directory, and those that a running cluster has
		// written since.
		if _, there := files[name]; there || exists(ctx, repo.Files, name) {
			continue
		}
		switch err := repo.restoreFile(ctx, name); {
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

func (repo *Repository) restoreFile(ctx context.Context, name string) error {
	w, err := repo.Files.Create(ctx, name)
	if err != nil {
		return err
	}
	defer w.Abort()
	if err := repo.readFile(ctx, name, w); err != nil {
		return err
	}
	return w.Commit(true)
}

func (repo *Repository) readFile(ctx context.Context, name string, to io.Writer) error {
	return repo.Read(ctx, filesDir+name, backup.File, func(h backup.Header, r io.Reader) error {
		if h.Name != name {
			return fmt.Errorf("%w (it is a copy of %q)", backup.ErrDamaged, h.Name)
		}
		return copyExact(to, r, h.Size)
	})
}
