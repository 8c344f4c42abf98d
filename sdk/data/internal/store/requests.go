package store

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// WriteFile creates a file with the given content, atomically.
func WriteFile(ctx context.Context, store Store, name string, data []byte, durable bool) error {
	w, err := store.Create(ctx, name)
	if err != nil {
		return err
	}
	defer w.Abort()
	if _, err := w.Write(data); err != nil {
		return err
	}
	return w.Commit(durable)
}

// HasFile reports whether a file exists. It lists a bucket, because S3 may answer the read of a
// missing object with "access denied".
func HasFile(ctx context.Context, store Store, name string) (bool, error) {
	if local, ok := store.(dirStore); ok {
		_, err := os.Lstat(local.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return err == nil, err
	}
	for e, err := range store.List(ctx, name) {
		if err != nil || e.Name == name {
			return err == nil, err
		}
	}
	return false, nil
}

// parallelReads is how many requests a task sends to the store at once.
const parallelReads = 32

// Concurrently calls read for the numbers below n, until one call fails. It cancels nothing,
// because the streams that the calls open outlive it.
func Concurrently(n int, read func(i int) error) error {
	var readers errgroup.Group
	var taken atomic.Int64
	for range min(n, parallelReads) {
		readers.Go(func() error {
			for i := int(taken.Add(1)); i <= n; i = int(taken.Add(1)) {
				if err := read(i - 1); err != nil {
					taken.Store(int64(n))
					return err
				}
			}
			return nil
		})
	}
	return readers.Wait()
}
