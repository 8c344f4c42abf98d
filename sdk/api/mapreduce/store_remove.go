package mapreduce

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// entry has the fields of data.Entry, which this package cannot import.
type entry = struct {
	Name    string
	Size    int64
	Changed time.Time
	ETag    string
}

// Store is the part of data.Store that this package uses.
type Store[E ~entry] interface {
	List(ctx context.Context, prefix string) iter.Seq2[E, error]
	Remove(ctx context.Context, name string) error
}

// BatchRemover is a store that deletes many files faster, or more thoroughly, than one by one.
type BatchRemover interface {
	// RemoveFiles deletes the named files, which are all below dir. A store that has directories
	// also deletes the empty ones from dir down for which IsJobDir is true.
	RemoveFiles(ctx context.Context, dir string, names []string) error
}

// maxRemovals limits the concurrent requests to a store that is not a BatchRemover.
const maxRemovals = 16

// RemoveFiles deletes those of the named files below dir that are Fanfold's. It does not look at
// holds.
func RemoveFiles[E ~entry](ctx context.Context, store Store[E], dir string, names []string) error {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !IsOwnFile(name) })
	if batch, ok := store.(BatchRemover); ok {
		return batch.RemoveFiles(ctx, dir, names)
	}
	var all errgroup.Group
	all.SetLimit(maxRemovals)
	for _, name := range names {
		all.Go(func() error { return store.Remove(ctx, name) })
	}
	return all.Wait()
}

// Caller returns the ID of the cluster that wants to delete files. If it cannot find out, it
// returns "", and then every hold counts as another cluster's. It is called only if there are holds.
//
// A nil Caller has no cluster to ask. It is taken for the files' holder if they have only one.
type Caller func(ctx context.Context) string

// HeldByOther reports whether a cluster other than the caller's holds the files of a job. A
// restored cluster has the jobs, and so the directories, of its original.
func HeldByOther[E ~entry](ctx context.Context, store Store[E], job string, caller Caller) (bool, error) {
	holder := ""
	for e, err := range store.List(ctx, JobDir(job)+heldDir) {
		if err != nil {
			return false, err
		}
		h, ok := ParseHold(entry(e).Name)
		if !ok {
			continue
		}
		if holder != "" && h.Cluster != holder {
			return true, nil
		}
		holder = h.Cluster
	}
	return holder != "" && caller != nil && caller(ctx) != holder, nil
}

// ClearJob deletes Fanfold's files below dir, a job's directory or one in it, except for those in
// keep. If another cluster holds the job's files, it deletes nothing and reports that they are
// shared: garbage collection deletes them after the last hold.
func ClearJob[E ~entry](
	ctx context.Context, store Store[E], dir string, caller Caller, keep ...string,
) (shared bool, err error) {
	if !IsJobDir(dir) {
		return false, fmt.Errorf("%.100q is not a job's directory", dir)
	}
	kept := map[string]bool{}
	for _, name := range keep {
		kept[name] = true
	}
	var names []string
	for e, err := range store.List(ctx, dir) {
		if err != nil {
			return false, err
		}
		if name := entry(e).Name; !kept[name] && IsOwnFile(name) {
			names = append(names, name)
		}
	}
	// A task holds the directory before it writes there. Listing the holds last therefore finds
	// the hold of every cluster that wrote one of these files.
	if len(names) > 0 {
		if shared, err := HeldByOther(ctx, store, OwnerOf(dir), caller); shared || err != nil {
			return shared, err
		}
	}
	return false, RemoveFiles(ctx, store, dir, names)
}
