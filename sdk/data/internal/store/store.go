// Package store has the interface of a blob store, its implementation in a directory, and the
// registry of others. Package data has aliases of the types, and repeats their documentation.
package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync"
	"time"
)

// Store is a blob store with slash-separated file names. All workers of a job and all readers of
// its result must reach the same store. It is safe for concurrent use.
type Store interface {
	// Create starts writing a file, which is invisible until Commit.
	Create(ctx context.Context, name string) (Writer, error)
	// Read streams n bytes of a file from an offset, or the rest if n is negative. The error for a
	// missing file matches fs.ErrNotExist.
	Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error)
	// List yields the files whose names begin with prefix, sorted by name.
	List(ctx context.Context, prefix string) iter.Seq2[Entry, error]
	// Remove deletes a file, or all files below a name that ends in a slash. A missing file is not
	// an error.
	Remove(ctx context.Context, name string) error
}

// Writer is a file that is being written.
type Writer interface {
	io.Writer
	// Commit publishes the file atomically, replacing any file with the same name. If durable is
	// set, the file survives a power failure.
	Commit(durable bool) error
	// Abort discards the file. It has no effect after Commit.
	Abort()
}

// Entry is a file in a listing.
type Entry struct {
	Name    string
	Size    int64
	Changed time.Time
	// ETag identifies the file's content in a [ConditionalStore]. It is empty in other stores.
	ETag string
}

// ConditionalStore is a [Store] that can pin a read to the version of a file that it listed. Jobs
// read their inputs this way, so that they never mix old and new content.
type ConditionalStore interface {
	Store
	// ReadIfMatch is like Read, but it and its stream fail with [ErrChanged] unless the file still
	// has the given ETag.
	ReadIfMatch(ctx context.Context, name, etag string, from, n int64) (io.ReadCloser, error)
}

// ErrChanged reports that a file is no longer the one that was listed.
var ErrChanged = errors.New("the file has changed")

var (
	schemesMu sync.Mutex
	schemes   = map[string]func(address string) (Store, error){}
)

// Register registers a store implementation for addresses that begin with scheme://. A store's
// package calls it on import.
func Register(scheme string, open func(address string) (Store, error)) {
	schemesMu.Lock()
	defer schemesMu.Unlock()
	schemes[scheme] = open
}

// Open opens a directory, or a URL with a registered scheme.
func Open(address string) (Store, error) {
	scheme, _, ok := strings.Cut(address, "://")
	if !ok {
		return dirStore(address), nil
	}
	schemesMu.Lock()
	open := schemes[scheme]
	schemesMu.Unlock()
	if open == nil {
		return nil, fmt.Errorf("no package for %s:// is in this program: "+
			"import the one that registers the scheme, such as sdk/data/s3", scheme)
	}
	return open(address)
}

// SplitAddress splits the address of an input file into its store and its name in the store. store
// is empty for a local path.
func SplitAddress(address string) (store, name string) {
	scheme, rest, ok := strings.Cut(address, "://")
	if !ok {
		return "", address
	}
	bucket, name, _ := strings.Cut(rest, "/")
	return scheme + "://" + bucket, name
}

// PathIn returns the address of a file in a directory or bucket.
func PathIn(folder, name string) string { return strings.TrimSuffix(folder, "/") + "/" + name }
