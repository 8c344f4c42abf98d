// Package backupstore manages a backup repository, which is a local directory or a prefix in a
// bucket. A [Repository] reads, writes and prunes it, a [Source] supplies the cluster's
// data, and a [Follower] backs up a cluster continuously. The layout is:
//
//	fanfold-TIME.backup          a full backup of the state (backups.go, catalog.go)
//	changes/CLUSTER-FIRST-LAST   a segment of the Raft log (changes.go, follower.go, chain.go)
//	files/NAME, gone/NAME        copies of the jobs' files, and their tombstones (files.go)
//
// Every file is written atomically and is never modified. Package backup defines the file formats.
// The directory may also hold an operator's files and other clusters' backups, so nothing is
// deleted for its location alone (prune.go).
package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
	_ "github.com/fanfold/fanfold/sdk/data/s3" // for s3://
)

// Repository is a backup repository. Its methods are safe for concurrent use once its fields are set.
type Repository struct {
	Key   *backup.Key // nil disables encryption
	Files data.Store  // the data store that holds the jobs' files; nil skips them
	Note  func(format string, args ...any)
	Dir   string // the local directory; "" for a bucket

	store  data.Store
	bucket string
	volume *volume    // nil for a bucket
	copyMu sync.Mutex // held while copies of files are added or removed
	// copies and gone cache the listings of filesDir and goneDir. They are guarded by copyMu. If
	// copies is nil, both are stale.
	copies, gone map[string]data.Entry
	// latest caches the latest time in a backup's header, and is zero if that is not known. It is
	// guarded by copyMu.
	latest time.Time
	// rekeyed says that no copy is left under an earlier secret. It is guarded by copyMu.
	rekeyed bool
}

// Open opens the repository at address, which names a directory or a file in one. It returns the
// file's name, or "" for a directory. A local path that ends in a slash is a directory, even if it
// does not exist.
func Open(address string) (repo *Repository, name string, err error) {
	repo = &Repository{Note: func(string, ...any) {}}
	if scheme, rest, remote := strings.Cut(address, "://"); remote {
		if !strings.Contains(rest, "/") {
			rest += "/"
		}
		cut := strings.LastIndex(rest, "/") + 1
		repo.bucket = scheme + "://" + rest[:cut]
		repo.store, err = OpenStore(repo.bucket)
		return repo, rest[cut:], exit.With(exit.Usage, "", err)
	}
	repo.Dir, name = filepath.Dir(address), filepath.Base(address)
	info, err := os.Stat(address)
	isDir := err == nil && info.IsDir()
	if isDir || strings.HasSuffix(address, "/") {
		repo.Dir, name = filepath.Clean(address), ""
	}
	store, err := data.Open(repo.Dir)
	repo.volume = &volume{dir: repo.Dir}
	repo.store = privateDir{store, repo.volume}
	return repo, name, err
}

// failFaster is a store whose requests by default wait for minutes if it is unavailable.
type failFaster interface{ FailFast() }

// OpenStore opens a store for a backup or a restore. Its requests give up within seconds, so that
// an outage is reported at once. A continuous backup then tries again by itself.
func OpenStore(address string) (data.Store, error) {
	store, err := data.Open(address)
	if bucket, ok := store.(failFaster); ok && err == nil {
		bucket.FailFast()
	}
	return store, err
}

// MakeDir creates the directory of a local repository if it is missing. Only a backup that is
// starting may do so: later, a missing directory means a missing volume.
func (repo *Repository) MakeDir() error {
	if repo.volume.check() == nil {
		return nil
	}
	if err := os.MkdirAll(repo.Dir, 0o700); err != nil {
		return err
	}
	return repo.volume.check()
}

// Path returns the full path or URL of a file in the repository, for messages.
func (repo *Repository) Path(name string) string {
	if repo.Dir == "" {
		return repo.bucket + name
	}
	return filepath.Join(repo.Dir, name)
}

// isLink reports whether a file is a symbolic link. Fanfold creates none, so it deletes none.
func (repo *Repository) isLink(name string) bool {
	if repo.Dir == "" {
		return false
	}
	info, err := os.Lstat(repo.Path(name))
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// errStore marks a failure of the repository itself, which retrying with another node cannot fix.
var errStore = errors.New("cannot store the backup there")

// write atomically creates or replaces a file with the content that fill writes, and returns its
// stored size.
func (repo *Repository) write(
	ctx context.Context, name string, kind backup.Kind, h backup.Header, fill func(io.Writer) error,
) (size int64, err error) {
	return repo.writeWith(ctx, name, kind, h, fill, replace)
}

// replace publishes a file durably, in place of any that has its name.
func replace(f data.Writer) error { return f.Commit(true) }

// writeWith is like write, but publishes the file with commit.
func (repo *Repository) writeWith(
	ctx context.Context, name string, kind backup.Kind, h backup.Header,
	fill func(io.Writer) error, commit func(data.Writer) error,
) (size int64, err error) {
	f, err := repo.store.Create(ctx, name)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errStore, err)
	}
	defer f.Abort()
	sum := &countingWriter{Writer: f}
	w, err := kind.NewWriter(sum, h, repo.Key)
	if err == nil {
		err = fill(w)
	}
	if err == nil {
		err = w.Close()
	}
	if err == nil {
		sum.err = commit(f)
	}
	if err == nil && sum.err == nil && repo.Dir == "" {
		sum.err = repo.confirm(ctx, name, sum.bytes)
	}
	if sum.err != nil {
		err = fmt.Errorf("%w: %w", errStore, sum.err)
	}
	return sum.bytes, err
}

// confirm reads back the end of an object, so that a backup succeeds only once the bucket has all
// of it. With write-only credentials, it trusts the bucket's acknowledgment instead.
func (repo *Repository) confirm(ctx context.Context, name string, size int64) error {
	f, err := repo.store.Read(ctx, name, size-1, 2)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	var end []byte
	if err == nil {
		defer f.Close()
		end, err = io.ReadAll(f)
	}
	if err == nil && len(end) != 1 {
		err = fmt.Errorf("it does not have the %d bytes that were written", size)
	}
	if err != nil {
		return fmt.Errorf("the bucket does not confirm %s: %w", repo.Path(name), err)
	}
	return nil
}

// countingWriter counts the bytes that are written and records write errors.
type countingWriter struct {
	io.Writer
	bytes int64
	err   error
}

func (w *countingWriter) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	w.bytes, w.err = w.bytes+int64(n), errors.Join(w.err, err)
	return n, err
}

// verifyKey returns backup.ErrKey unless the file is encrypted with repo.Key, or is unencrypted and
// repo.Key is nil.
func (repo *Repository) verifyKey(ctx context.Context, name string, kind backup.Kind) error {
	return repo.Read(ctx, name, kind, func(h backup.Header, _ io.Reader) error {
		if h.Salt == nil && repo.Key != nil {
			return fmt.Errorf("%w: it is not encrypted", backup.ErrKey)
		}
		return nil
	})
}

// Read passes a file's header and decoded content to take. A failure of the store is never reported
// as corruption.
func (repo *Repository) Read(
	ctx context.Context, name string, kind backup.Kind, take func(backup.Header, io.Reader) error,
) error {
	err := repo.read(ctx, name, func(f io.Reader) error {
		h, content, err := kind.NewReader(f, repo.Key)
		if err != nil {
			return err
		}
		return take(h, content)
	})
	if code, _ := exit.Of(err); code == exit.Failure && corrupt(err) {
		return fmt.Errorf("%s: %w", repo.Path(name), err)
	}
	return err
}

// read opens a file and passes it to decode. If the store fails, read returns that error instead of
// decode's, because an interrupted download looks like a truncated file to a decoder.
func (repo *Repository) read(ctx context.Context, name string, decode func(io.Reader) error) error {
	f, err := repo.store.Read(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) {
		return exit.With(exit.Usage, "", err)
	}
	if err == nil {
		defer f.Close()
		stream := &recordingReader{Reader: f}
		if err := decode(stream); err == nil || stream.err == nil {
			return err
		}
		err = stream.err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	code := exit.Failure
	if errors.Is(err, fs.ErrPermission) {
		code = exit.Denied
	}
	hint := "keep the file, and try again when it can be read"
	if archived(err) {
		hint = "restore the object from the bucket's archive storage class, and try again"
	}
	return exit.With(code, hint, fmt.Errorf("cannot read %s: %w", repo.Path(name), err))
}

// recordingReader records read errors other than io.EOF.
type recordingReader struct {
	io.Reader
	err error
}

func (r *recordingReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// corrupt reports whether err means that a file was read but is damaged or needs another key.
func corrupt(err error) bool {
	return errors.Is(err, backup.ErrDamaged) || errors.Is(err, backup.ErrKey)
}

// archived reports whether err means that a lifecycle rule has moved the file to a storage class
// that cannot be read directly.
func archived(err error) bool {
	var failure interface{ Archived() bool }
	return errors.As(err, &failure) && failure.Archived()
}

// transient reports whether err is a temporary failure of a bucket or node.
func transient(err error) bool {
	var failure interface{ Temporary() bool }
	code, _ := exit.Of(err)
	return code == exit.Unavailable || (errors.As(err, &failure) && failure.Temporary())
}
