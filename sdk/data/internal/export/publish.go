package export

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/storefiles"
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

// Mark must be called before a file is replaced or deleted.
func (d Destination) Mark(ctx context.Context, name string) error {
	marker := MarkerOf(name)
	// An attempt that has lost its lease must not mark an export that is complete by now.
	if marker == "" || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// Some stores limit how often one object can be written.
	if found, err := store.HasFile(ctx, d.Store, marker); found || err != nil {
		return err
	}
	return store.WriteFile(ctx, d.Store, marker, nil, true)
}

// Publish gives a staged file its final name.
func (d Destination) Publish(ctx context.Context, staged, name string) error {
	if err := d.Mark(ctx, name); err != nil {
		return err
	}
	return os.Rename(store.PathIn(d.Folder, staged), store.PathIn(d.Folder, name))
}

// Complete verifies that all files exist, and deletes those that an earlier table or a killed
// attempt has left beside them. Then it removes the markers.
func (d Destination) Complete(ctx context.Context, sizeByPath map[string]int64) error {
	sizes := map[string]map[string]int64{} // by directory and name
	for file, size := range sizeByPath {
		name := strings.TrimPrefix(file, store.PathIn(d.Folder, ""))
		dir, _ := path.Split(name)
		if name == SkippedName { // it is no reason to replace the parts beside it
			if found, err := store.HasFile(ctx, d.Store, name); !found {
				return errors.Join(err, d.missing(name))
			}
			continue
		}
		if sizes[dir] == nil {
			sizes[dir] = map[string]int64{}
		}
		sizes[dir][name] = size
	}
	dirs := slices.Sorted(maps.Keys(sizes))
	left := make([]leftovers, len(dirs))
	for _, phase := range []func(i int) error{
		func(i int) error { return d.survey(ctx, dirs[i], sizes[dirs[i]], &left[i]) },
		func(i int) error { return d.removeStale(ctx, dirs[i], left[i].stale) },
		func(i int) error { return d.unmark(ctx, dirs[i], left[i].markers) },
	} {
		if err := store.Concurrently(len(dirs), phase); err != nil {
			return err
		}
	}
	return nil
}

// leftovers are the files that an export deletes from one directory.
type leftovers struct {
	stale   []string
	markers map[string]bool
}

// survey finds a directory's leftovers, and fails unless it has files with the wanted sizes.
func (d Destination) survey(ctx context.Context, dir string, wanted map[string]int64, left *leftovers) error {
	left.markers = map[string]bool{}
	found := map[string]bool{}
	for _, prefix := range []string{"part-", storefiles.TempPrefix} {
		for e, err := range d.Store.List(ctx, dir+prefix) {
			if err != nil {
				return err
			}
			parent, extension := SplitPart(e.Name)
			hidden := HiddenExtension(e.Name)
			switch size, isWanted := wanted[e.Name]; {
			case isWanted:
				found[e.Name] = size == e.Size
			case parent != dir:
			case d.Layout.Replaces(extension):
				left.stale = append(left.stale, e.Name)
				left.markers[MarkerOf(e.Name)] = true
			case !d.Layout.Replaces(hidden):
			case e.Name == dir+Marker(hidden):
				left.markers[e.Name] = true
			default:
				left.stale = append(left.stale, e.Name)
			}
		}
	}
	for name := range wanted {
		if !found[name] {
			return d.missing(name)
		}
	}
	return nil
}

// missing returns the error for a file that the export has written, and no longer finds.
func (d Destination) missing(name string) error {
	return fmt.Errorf("files in %s are missing or changed, such as %q: "+
		"all workers have to share this folder, and no other job may write there", d.Folder, name)
}

func (d Destination) removeStale(ctx context.Context, dir string, names []string) error {
	for _, name := range names {
		if err := d.Mark(ctx, name); err != nil {
			return err
		}
		if err := d.Store.Remove(ctx, name); err != nil {
			return err
		}
	}
	return d.sync(dir)
}

func (d Destination) unmark(ctx context.Context, dir string, markers map[string]bool) error {
	for marker := range markers {
		if err := d.Store.Remove(ctx, marker); err != nil {
			return err
		}
	}
	return d.sync(dir)
}

// sync keeps a power failure from undoing the renames and deletions in a directory.
func (d Destination) sync(dir string) error {
	if !d.Stages() {
		return nil
	}
	return store.SyncDir(store.PathIn(d.Folder, dir))
}

// CheckMarkers fails if an export has begun to replace any of the files, and has not finished.
func CheckMarkers(ctx context.Context, parts []string) error {
	var markers []string
	for _, part := range parts {
		markers = append(markers, MarkerOf(filepath.ToSlash(part)))
	}
	slices.Sort(markers)
	markers = slices.Compact(markers)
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
