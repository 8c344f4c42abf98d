package data

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// AddressVariable is the environment variable that holds the store's address.
const AddressVariable = "FANFOLD_DATA"

// Store is a blob store with slash-separated file names. All workers of a job and all readers of
// its result must reach the same store. It is safe for concurrent use.
//
//	type Store interface {
//		// Create starts writing a file, which is invisible until Commit.
//		Create(ctx context.Context, name string) (Writer, error)
//		// Read streams n bytes of a file from an offset, or the rest if n is negative. The error
//		// for a missing file matches fs.ErrNotExist.
//		Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error)
//		// List yields the files whose names begin with prefix, sorted by name.
//		List(ctx context.Context, prefix string) iter.Seq2[Entry, error]
//		// Remove deletes a file, or all files below a name that ends in a slash. A missing file
//		// is not an error.
//		Remove(ctx context.Context, name string) error
//	}
type Store = store.Store

// Writer is a file that is being written.
//
//	type Writer interface {
//		io.Writer
//		// Commit publishes the file atomically, replacing any file with the same name. If durable is
//		// set, the file survives a power failure.
//		Commit(durable bool) error
//		// Abort discards the file. It has no effect after Commit.
//		Abort()
//	}
type Writer = store.Writer

// Entry is a file in a listing.
//
//	type Entry struct {
//		Name    string
//		Size    int64
//		Changed time.Time
//		// ETag identifies the file's content in a ConditionalStore. It is empty in other stores.
//		ETag string
//	}
type Entry = store.Entry

// ConditionalStore is a [Store] that can pin a read to the version of a file that it listed. Jobs
// read their inputs this way, so that they never mix old and new content.
//
//	type ConditionalStore interface {
//		Store
//		// ReadIfMatch is like Read, but it and its stream fail with ErrChanged unless the file still
//		// has the given ETag.
//		ReadIfMatch(ctx context.Context, name, etag string, from, n int64) (io.ReadCloser, error)
//	}
type ConditionalStore = store.ConditionalStore

// ErrChanged reports that a file is no longer the one that was listed.
var ErrChanged = store.ErrChanged

// Address returns the address of the store for jobs planned on this machine: FANFOLD_DATA, or else
// fanfold-data in the user's cache directory. The default is private, so it works only if all
// workers run as one user on one machine. A shared directory must have the same path on every
// machine. The address is recorded in the job, so only the planning worker's setting matters.
func Address() (string, error) {
	address, err := locateStore()
	if err != nil || os.Getenv(AddressVariable) != "" {
		return address, err
	}
	if err := makePrivate(address); err != nil {
		return "", fmt.Errorf("the default data store is not private: set %s to another directory: %w",
			AddressVariable, err)
	}
	return address, nil
}

// locateStore is Address for callers that store none of the user's data, and so must create no directory.
func locateStore() (string, error) {
	if address := os.Getenv(AddressVariable); address != "" {
		if strings.Contains(address, "://") {
			return address, nil
		}
		return filepath.Abs(address)
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		dir = os.TempDir()
	}
	return filepath.Join(dir, "fanfold-data"), nil
}

// makePrivate creates a directory for its owner only, or closes an existing one to others.
func makePrivate(dir string) error {
	_ = os.MkdirAll(dir, 0o700) // a worker that never writes needs none, and a write reports why it fails
	info, err := os.Stat(dir)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return nil
	}
	return os.Chmod(dir, 0o700)
}

// Register registers a store implementation for addresses that begin with scheme://. A store's
// package calls it on import.
func Register(scheme string, open func(address string) (Store, error)) { store.Register(scheme, open) }

// Open opens the store at an address: a directory, or a URL with a registered scheme such as
// s3://bucket/prefix.
func Open(address string) (Store, error) { return store.Open(address) }

// invalidStore makes an error from opening a store permanent, unless it is about this worker's
// credentials.
func invalidStore(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return sdk.Permanent(err)
}

// castagnoli is the table for the checksums of stored values and for hashes in file names.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)
