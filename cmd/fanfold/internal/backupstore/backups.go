package backupstore

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/sdk/data"
)

// datedLayout is the form of the names that Fanfold gives to backups. Only these are ever pruned.
const datedLayout = "fanfold-20060102T150405.000Z.backup"

func datedName(at time.Time) string { return at.UTC().Format(datedLayout) }

// parseDated returns the time in a name that datedName can return.
func parseDated(name string) (at time.Time, ok bool) {
	at, err := time.Parse(datedLayout, name)
	if err != nil || datedName(at) != name {
		return time.Time{}, false
	}
	return at, true
}

// maxNameAttempts limits how often a backup is taken again because its name was taken meanwhile.
const maxNameAttempts = 3

// Take writes a full backup of the cluster, named as by WriteBackup, and copies its jobs' files.
// Files are copied both before and after the backup, because a job may finish in the meantime and
// delete files that the backup refers to.
func (repo *Repository) Take(ctx context.Context, from Source, name string) (written Backup, err error) {
	if err := repo.CopyFiles(ctx); err != nil {
		return Backup{}, err
	}
	for range maxNameAttempts {
		err = from.State(ctx, func(h backup.Header, state io.Reader) (err error) {
			written, err = repo.WriteBackup(ctx, name, h, func(w io.Writer) error {
				_, err := io.Copy(w, state)
				return err
			})
			return err
		})
		if !errors.Is(err, errNameTaken) {
			break
		}
	}
	if err != nil {
		return Backup{}, err
	}
	return written, repo.CopyFiles(ctx)
}

// maxNameProbes limits the search for an unused name.
const maxNameProbes = 100

// WriteBackup writes a full backup with the state that fill writes. A given name replaces only what
// checkReplace allows. An empty name selects a dated one and replaces nothing: cron starts the backups
// of two clusters in the same millisecond sooner or later.
func (repo *Repository) WriteBackup(
	ctx context.Context, name string, h backup.Header, fill func(io.Writer) error,
) (written Backup, err error) {
	next := h
	if name != "" && h.Cluster == "" { // the header of a disk's backup does not identify it
		fill = identifying(fill, &next)
	}
	commit := func(f data.Writer) error {
		if err := repo.checkReplace(ctx, name, next); err != nil {
			return err
		}
		return replace(f)
	}
	if name == "" {
		at := time.Now()
		for i := 0; i < maxNameProbes && exists(ctx, repo.store, datedName(at)); i++ {
			at = at.Add(time.Millisecond)
		}
		name = datedName(at)
		commit = func(f data.Writer) error { return repo.commitNew(ctx, f, name) }
	}
	h.Secret = repo.Key.ID()
	written = Backup{Name: name, Header: h}
	written.Bytes, err = repo.writeWith(ctx, name, backup.State, h, fill, commit)
	return written, err
}

// errNameTaken reports that a new backup would have replaced a file.
var errNameTaken = errors.New("another process has just used the same name: try again")

// commitNew publishes f unless its name exists. In a directory that is atomic. A data.Store has no
// conditional write, so in a bucket two commits that overlap can still collide.
func (repo *Repository) commitNew(ctx context.Context, f data.Writer, name string) error {
	if local, ok := f.(*privateFile); ok {
		return local.commitNew()
	}
	if exists(ctx, repo.store, name) {
		return errNameTaken
	}
	return f.Commit(true)
}

// exists reports whether a file is known to exist. Write-only credentials never know.
func exists(ctx context.Context, store data.Store, name string) bool {
	f, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return archived(err)
	}
	_ = f.Close() // nothing was read
	return true
}
