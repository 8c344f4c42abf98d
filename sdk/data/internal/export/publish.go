package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// No store can replace several files at once. So an export puts a marker into a directory before it
// changes a part there, and removes its markers only when all directories are complete. A source
// fails if it meets a marker; see CheckMarkers.

// SuccessMarker is an empty file that marks the output as complete. Hadoop and Spark use the same
// name.
const SuccessMarker = "_SUCCESS"

// SkippedName is the output file that lists bad records. Glob patterns skip it, like _SUCCESS.
const SkippedName = "_skipped.jsonl"

// Destination is the directory or bucket of an export. Its subdirectories are named with a final
// slash, and the destination itself as "".
type Destination struct {
	Store  store.Store
	Folder string
	Layout Layout
	Claim  claim.Claim
	// Turn is the ID of the claim under which a job has taken its turn. It is "" until the job has
	// taken it, and for an export that runs without a job.
	Turn string
	// Stated is set for ReplacedRows, with which the program states the directory to replace. Such
	// an export applies stricter checks. The other forms existed in release 0.6, and must keep its
	// programs working.
	Stated bool
	// Tables is the address of the data store that has the history. It is "" if that is not known.
	Tables string
	// Race is set in a task that may have a second attempt at the same time.
	Race *Race
	// Sender is nil until TrackRequests is called, and for a directory.
	Sender *claim.Sender
}

// Stages reports whether files can be renamed, so that the old ones stay until all new ones are
// written. That needs a path, which a URL does not give even if its store is a directory.
func (d Destination) Stages() bool { return !strings.Contains(d.Folder, "://") }

// MarkerOf returns the marker that guards a file, or "" if that is not a part.
func MarkerOf(name string) string {
	dir, extension := SplitPart(name)
	if extension == "" {
		return ""
	}
	return dir + Marker(extension)
}

// CheckTurn fails if the export may no longer change the destination.
func (d Destination) CheckTurn(ctx context.Context) error {
	if d.Turn == "" || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return d.Claim.Check(ctx, d.Turn)
}

// DuringTurn returns a context whose delayed changes are dropped once the export has lost its turn.
func (d Destination) DuringTurn(ctx context.Context) context.Context {
	return store.WithRecheck(ctx, func(ctx context.Context) (bool, error) {
		err := d.CheckTurn(ctx)
		if errors.Is(err, claim.ErrLost) {
			return false, nil
		}
		return err == nil, err
	})
}

// KeepTurn sends heartbeats for the export's turn, if it has one, until stop is called.
func (d Destination) KeepTurn(ctx context.Context) (stop func()) {
	if d.Turn == "" {
		return func() {}
	}
	return d.Claim.Heartbeat(ctx)
}

// Change calls change, which replaces or deletes a file, if the export still has its turn. No store
// can check the turn and change the file atomically, so Change checks again afterward. If the turn
// is gone by then, the change may have damaged a later export, so Change writes the directory's
// marker again and removes _SUCCESS, unless that is still the _SUCCESS of this export.
func (d Destination) Change(ctx context.Context, name string, change func() error) error {
	if err := d.WinRace(ctx); err != nil {
		return err
	}
	// An export that takes the turn after this check must find the intent.
	if err := d.Sender.Announce(ctx); err != nil {
		return err
	}
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	if err := d.Sender.Send(change); err != nil {
		return err
	}
	ctx, cancel := withGrace(store.WithoutRecheck(ctx), repairGrace) // the repair is for a task that has ended
	defer cancel()
	err := d.CheckTurn(ctx)
	if marker := MarkerOf(name); marker != "" && errors.Is(err, claim.ErrLost) && !d.isOwnSuccess(ctx) {
		return errors.Join(err, store.WriteFile(ctx, d.Store, marker, nil, true), d.Store.Remove(ctx, SuccessMarker))
	}
	return err
}

// repairGrace is how long the second check of Change may outlast its context. It must not be cut
// short by the cancellation that ends a turn, but neither wait for minutes for a store that is down.
const repairGrace = 20 * time.Second

// withGrace returns a context that ends some time after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return extended, func() {
		stop()
		cancel()
	}
}

// Commit publishes a file as a Change. With CopySlow the file is uploaded first, so that the Race
// is won as late as possible, and so that a later export can withdraw the upload.
func (d Destination) Commit(ctx context.Context, name string, file store.Writer) error {
	if uploader, ok := file.(store.Uploader); ok && d.Race != nil {
		if err := uploader.Upload(); err != nil {
			return err
		}
	}
	return d.Change(ctx, name, func() error { return file.Commit(true) })
}

// markersOf returns the markers that guard the parts among some files.
func markersOf(names []string) (markers []string) {
	for _, name := range names {
		if marker := MarkerOf(filepath.ToSlash(name)); marker != "" {
			markers = append(markers, marker)
		}
	}
	slices.Sort(markers)
	return slices.Compact(markers)
}

// Mark must be called before files are replaced or deleted. It removes _SUCCESS after the markers
// are in place, because until then an export to other directories may write it again. In a
// Race, both are deferred until the attempt has won.
func (d Destination) Mark(ctx context.Context, names ...string) error {
	if d.isRacing() {
		d.Race.unmarked = append(d.Race.unmarked, names...)
		return nil
	}
	markers := markersOf(names)
	if len(markers) == 0 {
		return nil
	}
	if err := d.placeMarkers(ctx, markers); err != nil {
		return err
	}
	if err := d.Claim.AwaitFinishing(ctx); err != nil {
		return err
	}
	if found, err := store.HasFile(ctx, d.Store, SuccessMarker); !found {
		return err
	}
	if err := d.RemoveSuccess(ctx, d.Layout.Beside(markers...)); err != nil || !d.Stages() {
		return err
	}
	return store.SyncDir(d.Folder)
}

// RemoveSuccess removes _SUCCESS for an export that may replace a scope.
func (d Destination) RemoveSuccess(ctx context.Context, scope claim.Scope) error {
	return d.sendMarks(ctx, scope, func(ctx context.Context) error { return d.Store.Remove(ctx, SuccessMarker) })
}

// placeMarkers writes only the missing markers, because some stores limit how often one object can
// be written.
func (d Destination) placeMarkers(ctx context.Context, markers []string) error {
	exists := make([]bool, len(markers))
	// These requests run together, because each is a round trip in every task. Change then finds the
	// intent written.
	var requests errgroup.Group
	requests.Go(func() error { return d.Sender.Announce(ctx) })
	requests.Go(func() error {
		return store.Concurrently(len(markers), func(i int) (err error) {
			exists[i], err = store.HasFile(ctx, d.Store, markers[i])
			return err
		})
	})
	// An attempt that has lost its lease must not mark an export that is complete by now.
	lost := d.CheckTurn(ctx)
	if err := cmp.Or(lost, requests.Wait()); err != nil || !slices.Contains(exists, false) {
		return err
	}
	return d.sendMarks(ctx, d.Layout.Beside(markers...), func(ctx context.Context) error {
		return store.Concurrently(len(markers), func(i int) error {
			if exists[i] {
				return nil
			}
			return store.WriteFile(ctx, d.Store, markers[i], nil, true)
		})
	})
}

// Complete verifies that all files are as they were written, and deletes those that an earlier table
// or a stopped export has left in the scope that was listed. Then it removes the markers.
func (d Destination) Complete(ctx context.Context, found Contents, files []WrittenFile) error {
	err := store.Concurrently(len(files), func(i int) error {
		if files[i].Name == SkippedName { // an export to other directories may have replaced it
			return nil
		}
		return d.verify(ctx, found, files[i])
	})
	if err != nil {
		return err
	}
	wanted := map[string]bool{}
	for _, f := range files {
		wanted[f.Name] = true
	}
	d.NoticeForeign(ctx, found)
	// A claim precedes its staged files, so the claims must be read after the listing.
	live, err := d.Claim.Live(ctx)
	if err != nil {
		return err
	}
	stale := slices.DeleteFunc(slices.Concat(found.Parts, found.hidden), func(name string) bool {
		return wanted[name] || live[ownerOf(name)]
	})
	if err := d.Mark(ctx, stale...); err != nil {
		return err
	}
	markers := slices.Concat(found.markers, markersOf(stale))
	dirs := d.Layout.Beside(markers...).Dirs
	if err := d.remove(ctx, stale, dirs); err != nil {
		return err
	}
	return d.remove(ctx, markers, dirs)
}

// missing returns the error for a file that the export has written, and no longer finds.
func (d Destination) missing(name string) error {
	return fmt.Errorf("files in %s are missing or changed, such as %q: "+
		"all workers have to share this folder, and no other job may write there", d.Folder, name)
}

// remove deletes files. Then it keeps a power failure from undoing the changes in dirs.
func (d Destination) remove(ctx context.Context, names, dirs []string) error {
	err := store.Concurrently(len(names), func(i int) error {
		return d.Change(ctx, names[i], func() error { return d.Store.Remove(ctx, names[i]) })
	})
	if err != nil || !d.Stages() {
		return err
	}
	return store.Concurrently(len(dirs), func(i int) error { return store.SyncDir(store.PathIn(d.Folder, dirs[i])) })
}

// CheckMarkers fails if an export has begun to replace any of the files, and has not finished.
func CheckMarkers(ctx context.Context, parts []string) error {
	markers := markersOf(parts)
	return store.Concurrently(len(markers), func(i int) error {
		where, name := store.SplitAddress(markers[i])
		blobs, err := store.Open(where)
		if err != nil {
			return err
		}
		if found, err := store.HasFile(ctx, blobs, name); !found {
			return err
		}
		dir, base := path.Split(markers[i])
		return sdk.Permanent(fmt.Errorf("an export to %s is running or has failed, so old and new rows may be mixed: "+
			"wait for it or run it again, or delete every %s to read the files as they are", dir, base))
	})
}
