package backupstore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/sdk/data"
)

var quiet = fsm.Options{Logger: slog.New(slog.DiscardHandler), Still: true}

// world is a fake cluster, a state machine with its log, and a repository for its backups.
type world struct {
	t    *testing.T
	repo *Repository
	full atomic.Bool // makes writes to the repository fail

	mu      sync.Mutex // guards the fields below
	machine *fsm.Machine
	log     []backup.Change
	cut     uint64 // the log is truncated up to this index
	down    bool
	kept    uint64
	claim   Claim // the latest
}

type fillable struct {
	data.Store
	full *atomic.Bool
}

func (s fillable) Create(ctx context.Context, name string) (data.Writer, error) {
	if s.full.Load() {
		return nil, errors.New("no room")
	}
	return s.Store.Create(ctx, name)
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t}
		var err error
		w.repo, _, err = Open(t.TempDir())
		w.must(err)
		w.repo.store = fillable{w.repo.store, &w.full}
		w.machine, err = fsm.Open(vfs.NewMem(), "state", quiet)
		w.must(err)
		defer func() {
			w.must(w.machine.Close())
			runtime.GC() // Pebble's pools must not reach another bubble
			runtime.GC()
		}()
		w.apply(fsm.FoundCluster([16]byte{1}, fsm.Version))
		test(w)
	})
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) apply(commands []*fsmpb.Command) {
	w.mu.Lock()
	defer w.mu.Unlock()
	entry, err := fsm.EncodeEntry(time.Now().UnixMilli(), commands)
	w.must(err)
	c := backup.Change{Index: uint64(len(w.log) + 1), Term: 1, At: time.Now(), Data: entry}
	_, err = w.machine.Apply([]fsm.LogEntry{{Index: c.Index, Term: c.Term, Data: c.Data}})
	w.must(err)
	w.log = append(w.log, c)
}

// replaceCluster replaces the cluster with an empty one, whose ID starts with the given byte.
func (w *world) replaceCluster(id byte) {
	empty, err := fsm.Open(vfs.NewMem(), "state", quiet)
	w.must(errors.Join(err, w.machine.Close()))
	w.machine, w.log = empty, nil
	w.apply(fsm.FoundCluster([16]byte{id}, fsm.Version))
}

// work appends one entry per second, waits for a follower to catch up, and returns the state hash.
func (w *world) work(seconds int) string {
	for range seconds {
		time.Sleep(time.Second)
		synctest.Wait()
		w.apply(nil)
	}
	time.Sleep(FollowEvery)
	synctest.Wait()
	hash, err := w.machine.Hash()
	w.must(err)
	return hash
}

func (w *world) now() backup.Header {
	return backup.Header{Cluster: w.machine.ClusterID(), Index: uint64(len(w.log)), Taken: time.Now().UTC()}
}

func (w *world) State(_ context.Context, keep func(backup.Header, io.Reader) error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var state bytes.Buffer
	if _, err := w.machine.WriteBackup(&state); err != nil {
		return err
	}
	return keep(w.now(), &state)
}

func (w *world) Changes(
	_ context.Context, cluster string, after uint64, claim Claim,
) (backup.Header, []backup.Change, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.down:
		return backup.Header{}, nil, exit.With(exit.Unavailable, "", errors.New("no leader"))
	case cluster != w.machine.ClusterID():
		return w.now(), nil, nil
	case after < w.cut:
		return backup.Header{}, nil, backup.ErrLogCut
	case claim.Kept:
		w.kept = after
	}
	if claim != (Claim{}) {
		w.claim = claim
	}
	return w.now(), w.log[min(int(after), len(w.log)):min(int(after)+3, len(w.log))], nil
}

func (w *world) follow(every time.Duration, keep int) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- (&Follower{Repository: w.repo, From: w, Every: every, Keep: keep}).Run(ctx) }()
	synctest.Wait()
	return func() {
		cancel()
		w.must(<-ended)
	}
}

func (w *world) restore(until time.Time) (hash string, err error) {
	name, err := w.repo.Choose(w.t.Context(), Selection{Until: until})
	w.must(err)
	err = w.repo.Read(w.t.Context(), name, backup.State, func(h backup.Header, r io.Reader) error {
		m, _, err := fsm.Restore(vfs.NewMem(), "state", r, quiet)
		w.must(err)
		if _, err = w.repo.Replay(w.t.Context(), m, h, until); err == nil {
			hash, err = m.Hash()
		}
		return errors.Join(err, m.Close())
	})
	return hash, err
}

func (w *world) restores(want string, until time.Time) {
	w.t.Helper()
	if got, err := w.restore(until); got != want || err != nil {
		w.t.Errorf("restored %q, %v; want %s", got, err, want)
	}
}

func (w *world) find(pattern string) []string {
	all, err := filepath.Glob(w.repo.Path(pattern))
	w.must(err)
	return all
}

func (w *world) has(pattern string, want int) {
	w.t.Helper()
	if got := w.find(pattern); len(got) != want {
		w.t.Errorf("%s: %q, want %d", pattern, got, want)
	}
}

func TestFollow_NothingIsLostButTheLastSeconds(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.follow(time.Hour, 5)
		early, then := w.work(5), time.Now()
		w.restores(early, time.Time{})

		w.down = true
		w.work(10)
		w.down = false
		w.full.Store(true)
		w.work(10)
		if w.kept != 6 {
			w.t.Errorf("the cluster was told that entry %d is kept, and the repository has 6", w.kept)
		}
		w.full.Store(false)
		w.restores(w.work(0), time.Time{})

		stop()
		w.work(5)
		defer w.follow(time.Hour, 5)()
		w.restores(w.work(1), time.Time{})
		w.restores(early, then)
		w.has("*.backup", 1)
	})
}

func TestFollow_ALogThatWasCutCallsForANewBackup(t *testing.T) {
	inWorld(t, func(w *world) {
		w.follow(time.Hour, 5)()
		w.work(5)
		w.cut = 4
		defer w.follow(time.Hour, 5)()
		w.restores(w.work(3), time.Time{})
		w.has("*.backup", 2)
	})
}

func TestFollow_AnEmptyClusterDoesNotTakeThePlaceOfALostOne(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.follow(time.Hour, 1)
		lost := w.work(3)
		stop()
		w.replaceCluster(2)
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		if code, _ := exit.Of((&Follower{Repository: w.repo, From: w, Every: time.Hour, Keep: 1}).Run(ctx)); code != exit.Conflict {
			w.t.Errorf("exit code %d", code)
		}
		w.restores(lost, time.Time{})
	})
}

func TestFollow_TwoMayShareARepository(t *testing.T) {
	inWorld(t, func(w *world) {
		defer w.follow(time.Hour, 5)()
		w.work(1)
		defer w.follow(time.Hour, 5)()
		w.restores(w.work(9), time.Time{})
	})
}

func TestFollow_OldBackupsGoWithTheirChanges(t *testing.T) {
	inWorld(t, func(w *world) {
		defer w.follow(10*time.Second, 2)()
		between, then := w.work(32), time.Now()
		w.restores(w.work(8), time.Time{})
		w.restores(between, then)
		w.has("*.backup", 2)
		if pieces := w.find("changes/*"); len(pieces) > 8 {
			w.t.Errorf("14 s have %d files of changes", len(pieces))
		}
	})
}

func TestReplay_NobodyLosesMoreThanTheyKnow(t *testing.T) {
	for name, harm := range map[string]func(path string, content []byte) error{
		"gone": func(path string, _ []byte) error { return os.Remove(path) },
		"cut short": func(path string, content []byte) error {
			return os.Truncate(path, int64(bytes.IndexByte(content, '\n')+1))
		},
		"flipped": func(path string, content []byte) error {
			content[len(content)-2] ^= 1
			return os.WriteFile(path, content, 0o600)
		},
	} {
		inWorld(t, func(w *world) {
			defer w.follow(time.Hour, 5)()
			before, n := w.work(4), len(w.find("changes/*"))
			w.work(6)
			path := w.find("changes/*")[n]
			content, err := os.ReadFile(path)
			w.must(errors.Join(err, harm(path, content)))
			_, err = w.restore(time.Time{})
			code, hint := exit.Of(err)
			if code != exit.Corruption {
				w.t.Fatalf("%s: exit code %d, %v", name, code, err)
			}
			until, err := time.Parse(time.RFC3339, strings.Fields(hint)[1])
			w.must(err)
			w.restores(before, until)
		})
	}
}

func TestFiles_StayAsLongAsABackupCanNeedThem(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, store := w.t.Context(), w.t.TempDir()
		var err error
		w.repo.Files, err = data.Open(store)
		w.must(err)
		for _, name := range []string{"jobs/a/part", "jobs/b/part", "jobs/b/.new-1", "large/30/c", "other/d"} {
			w.must(os.MkdirAll(filepath.Dir(filepath.Join(store, name)), 0o700))
			w.must(os.WriteFile(filepath.Join(store, name), []byte(name), 0o600))
		}
		take := func(want int) {
			w.t.Helper()
			time.Sleep(time.Hour)
			written, err := w.repo.Take(ctx, w, "")
			w.must(errors.Join(err, w.repo.RemoveOld(ctx, written, 2)))
			if got, err := w.repo.CheckFiles(ctx); got != want || err != nil {
				w.t.Errorf("%d copies, %v; want %d", got, err, want)
			}
		}
		take(3)
		w.must(errors.Join(w.repo.Files.Remove(ctx, "jobs/a/"), w.repo.CopyFiles(ctx)))
		take(3)
		take(2)
		w.has("*/jobs/a", 0)

		w.must(errors.Join(os.RemoveAll(store), os.Truncate(w.repo.Path("files/large/30/c"), 40)))
		if n, err := w.repo.RestoreFiles(ctx, production); n != 1 || !errors.Is(err, backup.ErrDamaged) {
			w.t.Errorf("%d files are back, %v", n, err)
		}
		if got, err := os.ReadFile(filepath.Join(store, "jobs/b/part")); string(got) != "jobs/b/part" {
			w.t.Errorf("%q, %v", got, err)
		}

		w.must(os.Remove(w.repo.Path("files/large/30/c")))
		w.repo.Key = backup.NewKey([]byte("from now on"))
		if err := w.repo.CopyFiles(ctx); !errors.Is(err, backup.ErrKey) {
			w.t.Errorf("copies with a key beside others without: %v", err)
		}
	})
}
