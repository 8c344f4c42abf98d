package filemap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/sdk/data"
)

// resultCache stores the command's output for each input, so that unchanged inputs do not run
// again. A nil resultCache caches nothing.
type resultCache struct {
	store  data.Store
	shelf  *data.Shelf
	runner *runner
}

// cacheEntry holds the name of a cached output in the data store, and the hash of its content.
type cacheEntry struct {
	File string `json:"file"`
	Sum  string `json:"sum"`
}

func openCache(ctx context.Context, reuse data.Reuse, r *runner) (*resultCache, error) {
	address, err := data.Address()
	if err != nil {
		return nil, err
	}
	c := &resultCache{runner: r}
	if c.store, err = data.Open(address); err != nil {
		return nil, err
	}
	reuse.Version = r.shared.Start.Sum()
	c.shelf, err = data.OpenShelf(ctx, c.store, "map", reuse)
	return c, err
}

// key returns the cache key of an input whose command names the files in read. It returns "" if the
// result cannot be cached.
func (c *resultCache) key(in *input, read resume.Snapshot) string {
	if c == nil || !read.Complete() || !c.runner.shared.Start.Complete() {
		return ""
	}
	for _, path := range in.values {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return "" // its version leaves out .git, which a command for a directory may well read
		}
	}
	args := c.runner.fixedArgs(in)
	key := fmt.Sprintf("%q %t %s", args, in.target != "", read.Sum())
	// Up to release 0.9, a pipeline with a failed stage succeeded, and its output was cached.
	if strings.Contains(strings.Join(args, " "), "|") {
		key += " stages"
	}
	if c.runner.in.bucket {
		key += in.listed
	}
	return key
}

// takeCached completes an input with a cached result, if there is one.
func (r *runner) takeCached(ctx context.Context, in *input) (bool, error) {
	result := &record{Stamps: r.in.stamps(in), Read: r.watch(in).Start}
	key := r.cache.key(in, result.Read)
	if key == "" {
		return false, nil
	}
	var entry cacheEntry
	if found, err := r.cache.shelf.Get(ctx, key, &entry); !found || err != nil {
		return false, err
	}
	stdout, whole, err := r.fetchOutput(ctx, in, result, func(to io.Writer) (int64, bool, error) { return r.cache.copy(ctx, entry, to) })
	if !whole || err != nil {
		return false, err
	}
	return true, r.succeed(in, result, stdout)
}

// copy writes a cached output to the writer. whole reports whether the output exists and matches
// its hash.
func (c *resultCache) copy(ctx context.Context, entry cacheEntry, to io.Writer) (size int64, whole bool, err error) {
	from, err := c.store.Read(ctx, entry.File, 0, -1)
	if err != nil {
		return 0, false, nil // a cache miss: the command runs again
	}
	size, sum, err := copySum(to, from)
	return size, sum == entry.Sum, errors.Join(err, from.Close())
}

// put caches the output that is in file, unless key is "".
func (c *resultCache) put(ctx context.Context, key, file string) error {
	if key == "" {
		return nil
	}
	if info, err := os.Stat(file); !inBucket(file) && (err != nil || !info.Mode().IsRegular()) {
		return nil // a missing file is reported elsewhere, and directories are not cached
	}
	from, err := openFile(ctx, file)
	if err != nil {
		return err
	}
	defer from.Close()
	entry := cacheEntry{File: c.shelf.File(key)}
	to, err := c.store.Create(ctx, entry.File)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, entry.Sum, err = copySum(to, from); err != nil {
		return err
	}
	if err := to.Commit(false); err != nil {
		return err
	}
	return c.shelf.Put(ctx, key, entry)
}
