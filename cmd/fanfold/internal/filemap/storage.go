package filemap

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk/data"
)

func inBucket(path string) bool { return strings.Contains(path, "://") }

var buckets sync.Map // data.Store by address, because opening one loads credentials

// locate returns the store that holds a file, on disk or in a bucket, and the file's name there.
func locate(path string) (store data.Store, name string, err error) {
	scheme, rest, ok := strings.Cut(path, "://")
	if !ok {
		store, err = data.Open(filepath.Dir(path))
		return store, filepath.Base(path), err
	}
	bucket, name, _ := strings.Cut(rest, "/")
	address := scheme + "://" + bucket
	if open, ok := buckets.Load(address); ok {
		return open.(data.Store), name, nil
	}
	if store, err = data.Open(address); err == nil {
		buckets.Store(address, store)
	}
	return store, name, err
}

// openFile opens a file on disk or in a bucket.
func openFile(ctx context.Context, path string) (io.ReadCloser, error) {
	if !inBucket(path) {
		return os.Open(path)
	}
	store, name, err := locate(path)
	if err != nil {
		return nil, err
	}
	return store.Read(ctx, name, 0, -1)
}

// save copies a stream into a new local file, and closes the stream.
func save(path string, from io.ReadCloser) error {
	defer from.Close()
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, from)
	return errors.Join(err, file.Close())
}

// copySum copies a stream, and returns the length and SHA-256 hash of its content.
func copySum(to io.Writer, from io.Reader) (n int64, hash string, err error) {
	sum := sha256.New()
	n, err = io.Copy(io.MultiWriter(to, sum), from)
	return n, hex.EncodeToString(sum.Sum(nil)), err
}

// replace writes a file atomically, on disk or in a bucket. If write reports that the content is
// damaged, the old file stays and done is false. A durable file survives a power failure.
func replace(ctx context.Context, file string, durable bool, write func(io.Writer) (whole bool, err error)) (done bool, err error) {
	store, name, err := locate(file)
	if err != nil {
		return false, err
	}
	to, err := store.Create(ctx, name)
	if err != nil {
		return false, err
	}
	defer to.Abort()
	if whole, err := write(to); !whole || err != nil {
		return false, err
	}
	return true, to.Commit(durable)
}

// discard closes and removes a temporary file.
func discard(file *os.File) {
	_ = file.Close()
	_ = os.Remove(file.Name())
}
