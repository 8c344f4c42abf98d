package filemap

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/sdk/data"
)

// resultCache stores the command's output for each input, so that unchanged inputs do not run
// again. A nil resultCache caches nothing.
type resultCache struct {
	store   data.Store
	shelf   *data.Shelf
	command template
	in      *inputs
}

// cacheEntry holds the name of a cached output in the data store, and the hash of its content.
type cacheEntry struct {
	File string `json:"file"`
	Sum  string `json:"sum"`
}

func openCache(ctx context.Context, reuse data.Reuse, command template, in *inputs) (*resultCache, error) {
	address, err := data.Address()
	if err != nil {
		return nil, err
	}
	c := &resultCache{command: command, in: in}
	if c.store, err = data.Open(address); err != nil {
		return nil, err
	}
	reuse.Version = command.version()
	c.shelf, err = data.OpenShelf(ctx, c.store, "map", reuse)
	return c, err
}

// version returns a hash of the programs and files that the command names, so that editing a script
// invalidates cached results.
func (t template) version() string {
	sum := sha256.New()
	for _, path := range exectask.NamedFiles(t.args...) {
		if hashFile(sum, path) == nil { // unreadable files are skipped
			fmt.Fprintf(sum, "%q", path)
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func hashFile(sum hash.Hash, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(sum, file)
	return errors.Join(err, file.Close())
}

// key returns the cache key of an input: a hash of the whole command and the content of the input's
// files. It returns "" for a directory, which is not cached.
func (c *resultCache) key(in *input) (string, error) {
	if c == nil {
		return "", nil
	}
	sum := sha256.New()
	// The error can be ignored: the command fails for such an input, so nothing is cached under its
	// key.
	args, _ := c.command.fill(binding{values: in.values, out: "{out}" + filepath.Ext(in.target), number: in.number})
	fmt.Fprintf(sum, "%q %t ", args, in.target != "")
	if c.in.bucket {
		fmt.Fprint(sum, in.listed)
	}
	for _, path := range in.values {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return "", nil
		} else if err == nil && info.Mode().IsRegular() {
			fmt.Fprintf(sum, "%d ", info.Size())
			if err := hashFile(sum, path); err != nil {
				return "", err
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// takeCached completes an input with a cached result, if there is one.
func (r *runner) takeCached(ctx context.Context, in *input) (bool, error) {
	result := &record{Stamps: r.in.stamps(in)}
	key, err := r.cache.key(in)
	if key == "" || err != nil {
		return false, err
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

// put caches the output that is in file. before is the input's cache key from before the command
// ran.
func (c *resultCache) put(ctx context.Context, in *input, before, file string) error {
	if c == nil || before == "" {
		return nil
	}
	if after, err := c.key(in); err != nil || after != before {
		return nil // the input changed while the command ran
	}
	if info, err := os.Stat(file); !inBucket(file) && (err != nil || !info.Mode().IsRegular()) {
		return nil // a missing file is reported elsewhere, and directories are not cached
	}
	from, err := openFile(ctx, file)
	if err != nil {
		return err
	}
	defer from.Close()
	entry := cacheEntry{File: c.shelf.File(before)}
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
	return c.shelf.Put(ctx, before, entry)
}
