package export

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// This file has the changes that readers can see. No store can replace several files at once. So an
// export puts a marker into a directory before it changes a part there, and removes its markers only
// when all directories are complete. A source fails if it meets a marker; see CheckMarkers.

// duringTurn returns a context whose delayed changes are dropped once the export has lost its turn.
func (d Destination) duringTurn(ctx context.Context) context.Context {
	return store.WithRecheck(ctx, func(ctx context.Context) (bool, error) {
		err := d.Claim.Check(ctx)
		if errors.Is(err, claim.ErrLost) {
			return false, nil
		}
		return err == nil, err
	})
}

// mark must be called before parts are replaced or deleted. It removes _SUCCESS after the markers are
// in place, because until then an export to other directories may write it again.
func (d Destination) mark(ctx context.Context, markers []string) error {
	// An attempt that has lost its lease must not mark an export that is complete by now.
	if err := d.Claim.Check(ctx); err != nil || len(markers) == 0 {
		return err
	}
	err := store.Concurrently(len(markers), func(i int) error {
		// Some stores limit how often one object can be written.
		if found, err := store.HasFile(ctx, d.Store, markers[i]); found || err != nil {
			return err
		}
		return store.WriteFile(ctx, d.Store, markers[i], nil, true)
	})
	if err != nil {
		return err
	}
	if err := d.Claim.AwaitFinishing(ctx); err != nil {
		return err
	}
	// An export that takes the turn after this check finds the markers; see abortDenied.
	if err := d.Claim.Check(ctx); err != nil {
		return err
	}
	if err := d.removeIfPresent(ctx, SuccessMarker); err != nil {
		return err
	}
	return d.syncDirs([]string{""})
}

// removeIfPresent sends no needless deletion, which could arrive after the file is written again.
func (d Destination) removeIfPresent(ctx context.Context, name string) error {
	if found, err := store.HasFile(ctx, d.Store, name); !found {
		return err
	}
	return d.Store.Remove(ctx, name)
}

// publishStaged fails with fs.ErrNotExist if a file is no longer staged. It need not check the turn,
// because an export that takes that over discards these files before it changes any.
func (d Destination) publishStaged(ctx context.Context, s Staged) error {
	return store.Concurrently(len(s.Files), func(i int) error {
		switch f := s.Files[i]; {
		case f.Hidden != "":
			return os.Rename(store.PathIn(d.Folder, f.Hidden), store.PathIn(d.Folder, f.Name))
		case f.isUpload():
			return d.Store.(store.Stager).CompleteUpload(ctx, f.upload())
		}
		return nil
	})
}

// writeInPlace writes the files that the store cannot stage.
func (d Destination) writeInPlace(ctx context.Context, files []File, content Content) error {
	for i, f := range files {
		if !f.isUnstaged() {
			continue
		}
		write := func(to io.Writer) error {
			_, err := content.copyTo(ctx, i, to)
			return err
		}
		guard := func(commit func() error) error { return d.change(ctx, f.Name, commit) }
		if err := d.create(ctx, f.Name, write, guard); err != nil {
			return d.writeError(f.Name, err)
		}
	}
	return nil
}

// change calls apply, which replaces or deletes a file, if the export still has its turn. No store can
// check the turn and change the file atomically, so change checks again afterward. If the turn is gone
// by then, it may have damaged a later export, so it writes the directory's marker again and removes
// _SUCCESS, unless that is still the _SUCCESS of this export.
func (d Destination) change(ctx context.Context, name string, apply func() error) error {
	if err := d.Claim.Check(ctx); err != nil {
		return err
	}
	if err := apply(); err != nil {
		return err
	}
	ctx, cancel := withGrace(store.WithoutRecheck(ctx), cleanupGrace) // the repair is for a task that has ended
	defer cancel()
	err := d.Claim.Check(ctx)
	if marker := MarkerOf(name); marker != "" && errors.Is(err, claim.ErrLost) && !d.isOwnSuccess(ctx) {
		return errors.Join(err, store.WriteFile(ctx, d.Store, marker, nil, true), d.Store.Remove(ctx, SuccessMarker))
	}
	return err
}

// deleteOld deletes what the export has not replaced, and then the markers.
func (p *Publication) deleteOld(ctx context.Context, old contents, markers []string) error {
	written := map[string]bool{}
	completed := map[string]bool{}
	for _, f := range p.files() {
		written[f.Name] = true
		completed[f.Upload] = true
	}
	stale := slices.DeleteFunc(old.partNames(), func(name string) bool { return written[name] })
	dirs := p.Layout.Beside(markers...).Dirs
	if err := p.remove(ctx, stale, dirs); err != nil {
		return err
	}
	if !written[SkippedName] && p.Scope.Contains("") { // else it may list the records of another directory
		if err := p.removeIfPresent(ctx, SkippedName); err != nil {
			return err
		}
	}
	now, err := p.contents(ctx, p.Scope)
	if err != nil {
		return err
	}
	// By now the ID may be that of a retry, whose staged files must stay.
	if err := p.Claim.Check(ctx); err != nil {
		return err
	}
	if err := p.discardOwn(ctx, now, completed); err != nil {
		return err
	}
	if err := p.remove(ctx, now.markers, dirs); err != nil || !p.Claim.Owner.IsJob() {
		return err
	}
	history, err := p.history()
	if err != nil {
		return err
	}
	return history.AddComplete(ctx, p.Scope, now.newestPart())
}

// remove deletes files. Then it keeps a power failure from undoing the changes in dirs.
func (d Destination) remove(ctx context.Context, names, dirs []string) error {
	err := store.Concurrently(len(names), func(i int) error {
		return d.change(ctx, names[i], func() error { return d.Store.Remove(ctx, names[i]) })
	})
	if err != nil {
		return err
	}
	return d.syncDirs(dirs)
}

func (d Destination) syncDirs(dirs []string) error {
	if !d.isLocal() {
		return nil
	}
	return store.Concurrently(len(dirs), func(i int) error { return store.SyncDir(store.PathIn(d.Folder, dirs[i])) })
}
