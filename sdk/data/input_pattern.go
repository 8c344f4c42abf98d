package data

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/glob"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Find lists the files that match a glob pattern, sorted by path, as a [Source] would. It is an
// error if none matches.
func Find(ctx context.Context, pattern string) ([]Entry, error) {
	found, _, err := FindAndCount(ctx, pattern)
	return found, err
}

// FindAndCount is like [Find], and also counts the system files of Windows that it leaves out, such
// as desktop.ini and Thumbs.db. This is a low-level API for the command line.
func FindAndCount(ctx context.Context, pattern string) (found []Entry, ignored int, err error) {
	return find(ctx, pattern, nil)
}

// find is FindAndCount. If lists is not nil, it gets the lists of parts that the pattern passes.
func find(ctx context.Context, pattern string, lists partLists) (found []Entry, ignored int, err error) {
	found, err = findAny(ctx, pattern, lists)
	if err == nil && len(found) == 0 && !strings.HasSuffix(pattern, "/") {
		found, err = findAny(ctx, pattern+"/", lists) // it may match only directories
	}
	ignored = len(found)
	found = withoutSystemFiles(pattern, found)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(found) == 0:
		host, _ := os.Hostname()
		return nil, 0, sdk.Permanent(fmt.Errorf("no file matches %s on the machine %s", pattern, host))
	case err != nil:
		return nil, 0, fmt.Errorf("list %s: %w", pattern, err)
	}
	return found, ignored - len(found), nil
}

func withoutSystemFiles(pattern string, found []Entry) []Entry {
	return slices.DeleteFunc(found, func(e Entry) bool { return glob.SystemFile(filepath.ToSlash(pattern), filepath.ToSlash(e.Name)) })
}

func findAny(ctx context.Context, pattern string, lists partLists) (found []Entry, err error) {
	pattern = withoutFileScheme(pattern)
	if strings.Contains(pattern, "://") {
		found, err = findInStore(ctx, pattern, lists)
	} else {
		found, err = findOnDisk(ctx, pattern)
	}
	if errors.Is(err, glob.ErrTooMany) {
		err = sdk.Permanent(err)
	}
	return found, err
}

func withoutFileScheme(pattern string) string {
	if path, ok := strings.CutPrefix(pattern, "file:///"); ok {
		return "/" + path
	}
	return pattern
}

// absolutePattern is like absolute, but keeps a final slash, which selects directories.
func absolutePattern(pattern string) string {
	whole := absolute(withoutFileScheme(pattern))
	if strings.HasSuffix(filepath.ToSlash(pattern), "/") && !strings.HasSuffix(whole, "/") {
		return whole + "/"
	}
	return whole
}

// findOnDisk lists the local files that match a pattern. It stats them in parallel, because all
// workers wait for the plan.
func findOnDisk(ctx context.Context, pattern string) ([]Entry, error) {
	paths, err := glob.Disk(ctx, pattern)
	if err != nil {
		return nil, err
	}
	found := make([]Entry, len(paths))
	for i, path := range paths {
		found[i].Name = path
	}
	const goroutines, smallestBatch = 8, 256
	var all errgroup.Group
	for batch := range slices.Chunk(found, max(smallestBatch, len(found)/goroutines+1)) {
		all.Go(func() (err error) {
			for i := 0; i < len(batch) && err == nil; i++ {
				if err = context.Cause(ctx); err == nil {
					batch[i], err = statFile(batch[i].Name, batch[i].Name == pattern)
				}
			}
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(found, func(e Entry) bool { return e.Name == "" }), nil
}

// statFile describes a file, following symbolic links. It returns the zero Entry for a path to
// skip. named means that the pattern is this exact path, in which case any non-regular file is an
// error.
func statFile(path string, named bool) (Entry, error) {
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ELOOP): // a broken link, or just deleted
		return Entry{}, nil
	case err != nil:
		return Entry{}, err
	case info.Mode().IsRegular():
		return Entry{Name: path, Size: info.Size(), Changed: info.ModTime()}, nil
	case named, info.Mode()&fs.ModeNamedPipe != 0:
		return Entry{}, sdk.Permanent(fmt.Errorf("%s is a named pipe, socket or device, which tasks cannot "+
			"split or read again: save its data to a file", path))
	}
	return Entry{}, nil
}

func findInStore(ctx context.Context, pattern string, lists partLists) ([]Entry, error) {
	address, name := store.SplitAddress(pattern)
	blobs, err := Open(address)
	if err != nil {
		return nil, invalidStore(err)
	}
	found, err := glob.Bucket[Entry]{
		List: func(prefix string) iter.Seq2[Entry, error] { return lists.list(ctx, blobs, prefix) },
		Stat: func(e Entry) (string, int64) { return e.Name, e.Size },
	}.Find(name)
	for i := range found {
		found[i].Name = address + "/" + found[i].Name
	}
	return found, err
}
