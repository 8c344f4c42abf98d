package data

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// A worker may have its own copy of an input, to which cp, git or an image build has given another
// modification time. Only the whole content tells such a copy from another version of equal size.

// acceptCopy pins the input to this worker's file if only its modification time differs from the
// stamp. From then on, verify detects changes to that file.
func (in *input) acceptCopy() error {
	now, err := in.stat()
	if err != nil || now.Size != in.stamp.Size || in.stamp.same(now.Size, now.Changed) {
		return err
	}
	if in.stamp.Hash == "" {
		return sdk.Permanent(fmt.Errorf("%s: %w since the job began, or this worker has %s: "+
			"submit the job again once all workers have the same file (cp -p and rsync -t keep the time)",
			in.path, ErrChanged, mapreduce.UnverifiedCopy))
	}
	hash, err := copyHashes.of(in.ctx, in.local, now)
	if err != nil {
		return cannotRead(in.ctx, err)
	}
	if hash != in.stamp.Hash {
		return in.changed()
	}
	own := *in.stamp
	own.Changed = now.Changed.UnixNano()
	in.stamp = &own
	return nil
}

// contentHash hashes the first size bytes of a file.
func contentHash(ctx context.Context, file io.ReaderAt, size int64) (string, error) {
	const chunk = 4 << 20 // between checks of ctx
	sum := xxhash.New()
	for at := int64(0); at < size; at += chunk {
		if ctx.Err() != nil {
			return "", context.Cause(ctx)
		}
		if _, err := io.Copy(sum, io.NewSectionReader(file, at, min(chunk, size-at))); err != nil {
			return "", err
		}
	}
	return strconv.FormatUint(sum.Sum64(), 16), nil
}

// hashCache lets the splits of a large file share one pass over it. It is safe for concurrent use.
type hashCache struct {
	mu     sync.Mutex
	hashes map[copyKey]*cachedHash
}

// copyKey includes the job, because a later copy may have the same size and time, as in images
// whose files all have a fixed time.
type copyKey struct {
	job, path     string
	size, changed int64
}

type cachedHash struct {
	mu   sync.Mutex // held while the file is read
	hash string     // "" until a read has succeeded
}

const maxCachedHashes = 4096

var copyHashes hashCache

// of returns the contentHash of a file whose present size and time are those of now.
func (c *hashCache) of(ctx context.Context, file *os.File, now Entry) (_ string, err error) {
	cached := c.entry(copyKey{sdk.Info(ctx).Job, file.Name(), now.Size, now.Changed.UnixNano()})
	cached.mu.Lock()
	defer cached.mu.Unlock()
	if cached.hash == "" {
		cached.hash, err = contentHash(ctx, file, now.Size)
	}
	return cached.hash, err
}

func (c *hashCache) entry(key copyKey) *cachedHash {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hashes[key] == nil {
		if c.hashes == nil || len(c.hashes) == maxCachedHashes {
			c.hashes = map[copyKey]*cachedHash{}
		}
		c.hashes[key] = new(cachedHash)
	}
	return c.hashes[key]
}
