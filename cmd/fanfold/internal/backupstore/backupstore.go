// Package backupstore is where backups are: a directory of this machine, or of a bucket.
//
//	fanfold-TIME.backup          the state at one moment (states.go)
//	changes/CLUSTER-FIRST-LAST   the entries of the log after it (changes.go, follow.go)
//	files/NAME, gone/NAME        copies of the files that jobs refer to (files.go)
//
// Each file is there whole or not at all, and never changed. Package backup has their form.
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

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
	_ "github.com/fanfold/fanfold/sdk/data/s3" // for s3://
)

// Vault is one such directory. Its methods are safe for concurrent use, once the fields are set.
type Vault struct {
	Key   *backup.Key // nil: nothing is encrypted
	Files data.Store  // where jobs have their files; nil: these are left alone
	Note  func(format string, args ...any)
	Dir   string // of this machine; "" is a bucket

	store   data.Store
	bucket  string
	copying sync.Mutex // held while copies of files come or go
	// copies and gone cache the listings of filesDir and goneDir under copying; nil if stale.
	copies, gone map[string]data.Entry
}

// Open parts an address into the directory and the name there, which is "" for the directory itself. A path that ends in a slash is a directory, and made.
func Open(address string) (v *Vault, name string, err error) {
	v = &Vault{Note: func(string, ...any) {}}
	if scheme, rest, remote := strings.Cut(address, "://"); remote {
		if !strings.Contains(rest, "/") {
			rest += "/"
		}
		cut := strings.LastIndex(rest, "/") + 1
		v.bucket = scheme + "://" + rest[:cut]
		v.store, err = data.Open(v.bucket)
		return v, rest[cut:], exit.With(exit.Usage, "", err)
	}
	if strings.HasSuffix(address, "/") {
		if err := os.MkdirAll(address, 0o700); err != nil {
			return nil, "", err
		}
	}
	v.Dir, name = filepath.Dir(address), filepath.Base(address)
	if info, err := os.Stat(address); err == nil && info.IsDir() {
		v.Dir, name = filepath.Clean(address), ""
	}
	store, err := data.Open(v.Dir)
	v.store = private{store, v.Dir}
	return v, name, err
}

// Path is how people name a file of it.
func (v *Vault) Path(name string) string {
	if v.Dir == "" {
		return v.bucket + name
	}
	return filepath.Join(v.Dir, name)
}

// errVault marks an error of the place that a backup goes to: no other node can do better.
var errVault = errors.New("cannot store the backup there")

// Write puts a file in place when all of it is there.
func (v *Vault) Write(ctx context.Context, name string, kind backup.Kind, h backup.Header, fill func(io.Writer) error) (size int64, err error) {
	f, err := v.store.Create(ctx, name)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errVault, err)
	}
	defer f.Abort()
	sum := &counted{Writer: f}
	w, err := kind.NewWriter(sum, h, v.Key)
	if err == nil {
		err = fill(w)
	}
	if err == nil {
		err = w.Close()
	}
	if err == nil {
		sum.err = f.Commit(true)
	}
	if err == nil && sum.err == nil && v.Dir == "" {
		sum.err = v.confirm(ctx, name, sum.bytes)
	}
	if sum.err != nil {
		err = fmt.Errorf("%w: %w", errVault, sum.err)
	}
	return sum.bytes, err
}

// confirm reads the end of an object back, so that a backup counts only once the bucket has it.
// With credentials that may only write, the bucket's acknowledgment has to do.
func (v *Vault) confirm(ctx context.Context, name string, size int64) error {
	f, err := v.store.Read(ctx, name, size-1, 2)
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
		return fmt.Errorf("the bucket does not confirm %s: %w", v.Path(name), err)
	}
	return nil
}

type counted struct {
	io.Writer
	bytes int64
	err   error
}

func (w *counted) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	w.bytes, w.err = w.bytes+int64(n), errors.Join(w.err, err)
	return n, err
}

// ours returns backup.ErrKey for a file that was not written with this key, or like this without one.
func (v *Vault) ours(ctx context.Context, name string, kind backup.Kind) error {
	return v.Read(ctx, name, kind, func(h backup.Header, _ io.Reader) error {
		if h.Salt == nil && v.Key != nil {
			return fmt.Errorf("%w: it is not encrypted", backup.ErrKey)
		}
		return nil
	})
}
