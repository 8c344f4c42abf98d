package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

const (
	production = "01000000000000000000000000000000" // the cluster of a world
	staging    = "02000000000000000000000000000000"
	handNamed  = "fanfold-before-upgrade-1999-01-01T00:00:00Z.backup" // sorts after all dated names
	isoNamed   = "fanfold-1999-01-01T00:00:00Z.backup"                // sorts before them
)

// hour returns a time that is before the start of a synctest bubble.
func hour(n int) time.Time { return time.Date(1999, 1, 1, n, 0, 0, 0, time.UTC) }

func nameAt(n int) string { return datedName(hour(n)) }

// planted is a file that a test puts in a repository.
type planted struct {
	name    string // default: nameAt(hour)
	cluster string // default: production
	hour    int
	index   uint64
	junk    bool // it is not a backup
	linked  bool // it is a link to a file elsewhere
}

// shelf is a repository of planted files, and the notes about it.
type shelf struct {
	*Repository
	t     *testing.T
	notes strings.Builder
}

func newShelf(t *testing.T, files ...planted) *shelf {
	s := &shelf{t: t}
	var err error
	s.Repository, _, err = Open(t.TempDir())
	s.must(err)
	s.Note = func(format string, args ...any) { fmt.Fprintf(&s.notes, format+"\n", args...) }
	for _, p := range files {
		s.plant(p)
	}
	return s
}

func (s *shelf) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// put writes a file without the fsync of a repository.
func (s *shelf) put(path, content string) {
	s.t.Helper()
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	s.must(os.WriteFile(path, []byte(content), 0o600))
}

func (s *shelf) link(target, path string) {
	s.t.Helper()
	s.must(os.MkdirAll(filepath.Dir(path), 0o700))
	if err := os.Symlink(target, path); err != nil {
		s.t.Skip("no symbolic links:", err)
	}
}

func (s *shelf) encode(kind backup.Kind, h backup.Header) string {
	var b strings.Builder
	w, err := kind.NewWriter(&b, h, nil)
	s.must(err)
	s.must(w.Close())
	return b.String()
}

func (s *shelf) plant(p planted) Backup {
	b := Backup{Name: nameAt(p.hour), Cluster: production, Taken: hour(p.hour), Index: p.index}
	if p.name != "" {
		b.Name = p.name
	}
	if p.cluster != "" {
		b.Cluster = p.cluster
	}
	content := s.encode(backup.State, b.Header)
	if p.junk {
		content = "the operator's"
	}
	path := s.Path(b.Name)
	if p.linked {
		path = filepath.Join(s.t.TempDir(), "elsewhere")
		s.link(path, s.Path(b.Name))
	}
	s.put(path, content)
	return b
}

func TestChoose_GoesByHeadersAndSaysWhenItMayBeWrong(t *testing.T) {
	for name, test := range map[string]struct {
		files []planted
		Selection
		want    string
		warning string // "" for no note at all
		code    exit.Code
	}{
		"an old backup whose name sorts last": {
			files: []planted{{name: handNamed, hour: 1, index: 10}, {hour: 2, index: 20}},
			want:  nameAt(2),
		},
		"a new backup whose name sorts first": {
			files: []planted{{hour: 1, index: 10}, {name: isoNamed, hour: 2, index: 20}},
			want:  isoNamed,
		},
		"until": {
			files:     []planted{{name: handNamed, hour: 1, index: 10}, {hour: 2, index: 20}, {hour: 4, index: 40}},
			Selection: Selection{Until: hour(3)},
			want:      nameAt(2),
		},
		"a disk that was rolled back, or a clock that went backwards": {
			files:   []planted{{hour: 2, index: 20}, {hour: 5, index: 10}},
			want:    nameAt(5),
			warning: nameAt(2) + " is dated earlier and has more log entries",
		},
		"a node that sent no index": {
			files: []planted{{hour: 1, index: 10}, {hour: 2}},
			want:  nameAt(2),
		},
		"a link": {
			files: []planted{{hour: 1, index: 10}, {hour: 2, index: 20, linked: true}},
			want:  nameAt(2),
		},
		"a file that is no backup": {
			files:   []planted{{hour: 1, index: 10}, {name: handNamed, junk: true}},
			want:    nameAt(1),
			warning: "without a valid backup header",
		},
		"the newest is damaged": {
			files: []planted{{hour: 1, index: 10}, {hour: 2, junk: true}},
			code:  exit.Failure,
		},
		"the newest is damaged, and may be of the chosen cluster": {
			files:     []planted{{hour: 1, index: 10}, {hour: 2, junk: true}},
			Selection: Selection{Cluster: production},
			want:      nameAt(1),
			warning:   "without a valid backup header",
		},
		"two clusters": {
			files: []planted{{hour: 1, index: 10}, {cluster: staging, hour: 2, index: 5}},
			code:  exit.Conflict,
		},
		"two clusters, one of them chosen": {
			files:     []planted{{hour: 1, index: 10}, {cluster: staging, hour: 2, index: 5}},
			Selection: Selection{Cluster: production},
			want:      nameAt(1),
		},
		"two clusters, one of them hidden by until": {
			files:     []planted{{cluster: staging, hour: 1, index: 5}, {hour: 3, index: 10}},
			Selection: Selection{Until: hour(2)},
			want:      nameAt(1),
			warning:   "2 different clusters",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t, test.files...)
			got, err := s.Choose(t.Context(), test.Selection)
			if code, _ := exit.Of(err); got != test.want || code != test.code {
				t.Errorf("chose %q, %v; want %q and exit code %d", got, err, test.want, test.code)
			}
			if notes := s.notes.String(); !strings.Contains(notes, test.warning) || (test.warning == "" && notes != "") {
				t.Errorf("notes %q, want %q", notes, test.warning)
			}
		})
	}
}

func TestWriteBackup_ADatedNameReplacesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		write := func(cluster string, meanwhile func() error) (Backup, error) {
			return w.repo.WriteBackup(w.t.Context(), "", backup.Header{Cluster: cluster}, func(io.Writer) error {
				return meanwhile()
			})
		}
		idle := func() error { return nil }
		for range 2 { // in a directory, then in a bucket
			var first Backup
			_, err := write(staging, func() (err error) {
				first, err = write(production, idle)
				return err
			})
			if !errors.Is(err, errNameTaken) {
				w.t.Errorf("two backups at once: %v", err)
			}
			_, err = write(staging, idle)
			w.must(err)
			if got := w.repo.describe(w.t.Context(), first.Name); got.Cluster != production {
				w.t.Errorf("%s is now of cluster %q", first.Name, got.Cluster)
			}
			w.repo.store = opaque{w.repo.store}
		}
		w.has("*.backup", 4)
		w.has(".*", 0)
	})
}

func TestFollow_ResumesBesideOtherBackups(t *testing.T) {
	for _, down := range []bool{false, true} {
		inWorld(t, func(w *world) {
			s := &shelf{Repository: w.repo, t: w.t}
			_, err := w.repo.Take(w.t.Context(), w, handNamed)
			w.must(err)
			w.work(2)
			_, err = w.repo.Take(w.t.Context(), w, "")
			w.must(err)
			other := s.plant(planted{cluster: staging, hour: 24 * 400, index: 99})
			w.cut = 3 // only the newer backup can be resumed

			w.down = down
			defer w.follow(time.Hour, 5)()
			w.down = false
			want := w.work(3)
			w.must(os.Remove(w.repo.Path(other.Name)))
			w.restores(want, time.Time{})
			w.has("*.backup", 2)
		})
	}
}

// After a disk was rolled back, the same indexes name other entries. Appending those would give a
// restore a state that never existed.
func TestFollow_StopsIfTheClusterIsBehindTheRepository(t *testing.T) {
	inWorld(t, func(w *world) {
		w.work(2)
		taken, err := w.repo.Take(w.t.Context(), w, "")
		w.must(err)
		_, err = w.repo.writeChanges(w.t.Context(), production, []backup.Change{{Index: taken.Index + 1}})
		w.must(err)
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		err = (&Follower{Repository: w.repo, From: w, Every: time.Hour, Keep: 5}).Run(ctx)
		if code, _ := exit.Of(err); code != exit.Conflict || !strings.Contains(err.Error(), "rolled back") {
			w.t.Errorf("the follower ended with %v", err)
		}
	})
}

func TestReplay_WarnsIfTheChangesEndBeforeUntil(t *testing.T) {
	inWorld(t, func(w *world) {
		stop := w.follow(time.Hour, 5)
		w.work(1)
		early := time.Now()
		w.work(1)
		stop()
		w.work(3)
		var notes string
		w.repo.Note = func(format string, _ ...any) { notes += format }
		for until, want := range map[time.Time]bool{early: false, time.Now(): true} {
			notes = ""
			_, err := w.restore(until)
			if err != nil || strings.Contains(notes, "is not restored") != want {
				w.t.Errorf("until %v: notes %q, %v", until, notes, err)
			}
		}
	})
}
