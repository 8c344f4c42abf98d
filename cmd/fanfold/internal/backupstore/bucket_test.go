package backupstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/data"
)

// unreliable is a store that counts its listings and fails on demand.
type unreliable struct {
	data.Store
	listings atomic.Int32
	down     atomic.Bool // listings time out
	stalled  atomic.Bool // writes time out
	lossy    bool        // writes are acknowledged but dropped

	prefix string // downloads of files with this prefix fail with err once they reach offset after
	after  int64
	err    error
}

func (s *unreliable) List(ctx context.Context, prefix string) iter.Seq2[data.Entry, error] {
	s.listings.Add(1)
	if s.down.Load() {
		return func(yield func(data.Entry, error) bool) { yield(data.Entry{}, os.ErrDeadlineExceeded) }
	}
	return s.Store.List(ctx, prefix)
}

type dropped struct{ data.Writer }

func (dropped) Commit(bool) error { return nil }

func (s *unreliable) Create(ctx context.Context, name string) (data.Writer, error) {
	if s.stalled.Load() {
		return nil, os.ErrDeadlineExceeded
	}
	w, err := s.Store.Create(ctx, name)
	if s.lossy {
		w = dropped{w}
	}
	return w, err
}

func (s *unreliable) Read(ctx context.Context, name string, from, n int64) (io.ReadCloser, error) {
	if s.err == nil || !strings.HasPrefix(name, s.prefix) {
		return s.Store.Read(ctx, name, from, n)
	} else if s.after < 0 {
		return nil, s.err
	}
	f, err := s.Store.Read(ctx, name, from, s.after)
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(f, iotest.ErrReader(s.err)), f}, err
}

// inBucket turns the repository into a fake bucket, and adds a data store that also counts its
// listings.
func (w *world) inBucket() (bucket, files *unreliable) {
	store, err := data.Open(w.t.TempDir())
	w.must(err)
	bucket, files = &unreliable{Store: w.repo.store}, &unreliable{Store: store}
	w.repo.store = bucket
	w.repo.Files = files
	w.repo.bucket = w.repo.Dir + "/"
	w.repo.Dir = ""
	w.repo.volume = nil
	return bucket, files
}

func (w *world) addFile(name string) {
	f, err := w.repo.Files.Create(w.t.Context(), name)
	w.must(err)
	_, err = io.WriteString(f, name)
	w.must(errors.Join(err, f.Commit(false)))
}

func TestTake_CountsOnlyWhatTheBucketHas(t *testing.T) {
	inWorld(t, func(w *world) {
		bucket, _ := w.inBucket()
		bucket.err, bucket.after = fs.ErrPermission, -1
		_, err := w.repo.Take(w.t.Context(), w, "")
		w.must(err)
		w.must(os.WriteFile(w.repo.Path("unreadable"), []byte("x"), 0o600))
		_, err = w.repo.Take(w.t.Context(), w, "unreadable")
		w.wantConflict(err, "a file that cannot be read")
		bucket.err, bucket.lossy = nil, true
		if _, err := w.repo.Take(w.t.Context(), w, ""); !errors.Is(err, errStore) {
			w.t.Errorf("a dropped backup: %v", err)
		}
	})
}

func TestRead_AnUnreadableFileIsNotDamaged(t *testing.T) {
	inWorld(t, func(w *world) {
		bucket, _ := w.inBucket()
		w.addFile("jobs/a/part")
		stop := w.follow(time.Hour, 5)
		w.work(4)
		stop()
		ctx := w.t.Context()
		for prefix, read := range map[string]func() error{
			changesDir: func() error { _, err := w.restore(time.Time{}); return err },
			filesDir:   func() error { _, err := w.repo.CheckFiles(ctx); return err },
			"fanfold-": func() error { _, err := w.repo.Choose(ctx, Selection{}); return err },
		} {
			for _, cause := range []error{fs.ErrPermission, io.ErrUnexpectedEOF} {
				for _, after := range []int64{-1, 5, 40} {
					bucket.prefix, bucket.err, bucket.after = prefix, cause, after
					err := read()
					code, hint := exit.Of(err)
					if !errors.Is(err, cause) || errors.Is(err, backup.ErrDamaged) || code == exit.Corruption || !strings.HasPrefix(hint, "keep the file") {
						w.t.Errorf("%s fails after %d bytes: %v (exit code %d, hint %q)", prefix, after, err, code, hint)
					}
				}
			}
		}
	})
}

func TestFollow_WaitsForABucketBeforeTheFirstBackup(t *testing.T) {
	inWorld(t, func(w *world) {
		bucket, _ := w.inBucket()
		bucket.down.Store(true)
		bucket.stalled.Store(true)
		defer w.follow(time.Hour, 5)()
		w.work(3)
		bucket.down.Store(false)
		w.work(3)
		if w.kept != 0 {
			w.t.Errorf("the cluster was told that entry %d is stored", w.kept)
		}
		bucket.stalled.Store(false)
		w.restores(w.work(40), time.Time{})
	})
}

func TestFollow_IsQuietWhileTheClusterIsIdle(t *testing.T) {
	inWorld(t, func(w *world) {
		bucket, files := w.inBucket()
		defer w.follow(time.Hour, 5)()
		time.Sleep(time.Minute)
		before := bucket.listings.Load() + files.listings.Load()
		time.Sleep(10*time.Minute + 30*time.Second)
		if n := bucket.listings.Load() + files.listings.Load() - before; n > 25+11 { // and one for each check
			w.t.Errorf("%d listings in ten idle minutes", n)
		}
		w.addFile("jobs/a/part")
		w.work(3)
		w.has("files/jobs/a/part", 1)
	})
}

type inGlacier struct{ error }

func (inGlacier) Archived() bool { return true }

func TestArchivedBackup_BlocksNeitherRestoringNorPruning(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.t.Context()
		bucket, _ := w.inBucket()
		stop := w.follow(10*time.Second, 100)
		want := w.work(45)
		stop()
		all, err := w.repo.catalog(ctx)
		w.must(err)
		newest := all[len(all)-1]
		bucket.prefix, bucket.after, bucket.err = all[0].Name, -1, inGlacier{fs.ErrPermission}

		if name, err := w.repo.Choose(ctx, Selection{}); err != nil || name != newest.Name {
			w.t.Errorf("the newest backup is %q, %v", name, err)
		}
		changes := len(w.find("changes/*"))
		w.must(w.repo.RemoveOld(ctx, newest, len(all)))
		w.has("changes/*", changes) // the archived backup is among those to keep, and may need them
		w.must(w.repo.RemoveOld(ctx, newest, 2))
		w.has("*.backup", 3)
		w.has(all[0].Name, 1)
		if left := len(w.find("changes/*")); left >= changes {
			w.t.Errorf("%d of %d files of changes are left", left, changes)
		}
		w.restores(want, time.Time{})

		bucket.prefix = "fanfold-"
		_, err = w.repo.Choose(ctx, Selection{})
		if _, hint := exit.Of(err); !strings.Contains(hint, "archive storage class") {
			w.t.Errorf("the newest backup is archived: %v, hint %q", err, hint)
		}
		w.must((&Follower{Repository: w.repo, From: w}).resume(ctx, ""))
	})
}

// opaque is a store whose writers, like a bucket's, have no methods but those of data.Writer.
type opaque struct{ data.Store }

func (s opaque) Create(ctx context.Context, name string) (data.Writer, error) {
	w, err := s.Store.Create(ctx, name)
	return struct{ data.Writer }{w}, err
}
