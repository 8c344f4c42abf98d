package backupstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
)

// tree returns the sorted names of all files and links in the repository.
func (s *shelf) tree() (all []string) {
	s.must(filepath.WalkDir(s.Dir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all = append(all, filepath.ToSlash(path[len(s.Dir)+1:]))
		}
		return err
	}))
	slices.Sort(all)
	return all
}

// prunes checks that RemoveOld deletes exactly the given files.
func (s *shelf) prunes(written Backup, keep int, want ...string) {
	s.t.Helper()
	before := s.tree()
	s.must(s.RemoveOld(s.t.Context(), written, keep))
	after := s.tree()
	got := slices.DeleteFunc(before, func(name string) bool { return slices.Contains(after, name) })
	if slices.Sort(want); !slices.Equal(got, want) {
		s.t.Errorf("deleted %q, want %q; notes:\n%s", got, want, &s.notes)
	}
}

// plantCopy plants the copy of a job's file, and returns its name and its tombstone's.
func (s *shelf) plantCopy(name string, gone time.Time) []string {
	s.put(s.Path(filesDir+name), s.encode(backup.File, backup.Header{Name: name}))
	if !gone.IsZero() {
		s.put(s.Path(goneDir+name), s.encode(backup.File, backup.Header{Name: name, Taken: gone}))
	}
	return []string{filesDir + name, goneDir + name}
}

func (s *shelf) addDataStore() (dir string) {
	dir = s.t.TempDir()
	var err error
	s.Files, err = data.Open(dir)
	s.must(err)
	return dir
}

func TestRemoveOld_DeletesOnlyItsOwnAndWhatNoBackupNeeds(t *testing.T) {
	early := segment{cluster: production, first: 1, last: 10}.name()
	late := segment{cluster: production, first: 11, last: 30}.name()
	others := segment{cluster: staging, first: 1, last: 2}.name()
	copied := []string{filesDir + "jobs/a/part", goneDir + "jobs/a/part"} // gone since hour 2
	// In each case, the backup just written is of hour 5 and index 50, and one backup is kept.
	for name, test := range map[string]struct {
		files   []planted
		deleted []string
	}{
		"an older backup": {
			files:   []planted{{hour: 1, index: 10}},
			deleted: append([]string{nameAt(1), early, late}, copied...),
		},
		"a name that sorts last": {
			files:   []planted{{name: handNamed, hour: 1, index: 10}, {hour: 3, index: 30}},
			deleted: []string{nameAt(3), early},
		},
		"a name that sorts first": {
			files:   []planted{{name: isoNamed, hour: 4, index: 40}, {hour: 1, index: 10}},
			deleted: append([]string{nameAt(1), early, late}, copied...),
		},
		"a name that is almost dated": {
			files:   []planted{{name: "fanfold-19990101T010000,000Z.backup", hour: 1, index: 10}},
			deleted: []string{early},
		},
		"a link": {
			files:   []planted{{hour: 1, index: 10, linked: true}},
			deleted: []string{early},
		},
		"a clock that was ahead": {
			files:   []planted{{hour: 9, index: 10}},
			deleted: append([]string{early}, copied...),
		},
		"a backup that another process has taken meanwhile": {
			files:   []planted{{hour: 6, index: 60}},
			deleted: append([]string{early, late}, copied...),
		},
		"another cluster, before and after": {
			files: []planted{
				{cluster: staging, hour: 3, index: 5}, {hour: 4, index: 40}, {cluster: staging, hour: 6, index: 6},
			},
			deleted: []string{nameAt(4), early, late},
		},
		"an old file without a header": {
			files:   []planted{{hour: 1, junk: true}, {name: handNamed, junk: true}},
			deleted: append([]string{early, late}, copied...),
		},
		"a recent file without a header": {
			files: []planted{{hour: 6, junk: true}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShelf(t, test.files...)
			for _, name := range []string{early, late, others, late + ".bak", "changes/notes.txt", "last.backup"} {
				s.put(s.Path(name), "content")
			}
			s.plantCopy("jobs/a/part", hour(2))
			s.prunes(s.plant(planted{hour: 5, index: 50}), 1, test.deleted...)
		})
	}
}

func TestRemoveOld_KnowsTheClusterOfAStoppedNodesBackup(t *testing.T) {
	inWorld(t, func(w *world) {
		s := &shelf{Repository: w.repo, t: w.t}
		ofDisk := func() Backup {
			w.work(1)
			written, err := s.WriteBackup(w.t.Context(), "", backup.Header{Taken: time.Now()}, func(to io.Writer) error {
				_, err := w.machine.WriteSnapshot(to)
				return err
			})
			w.must(err)
			return written
		}
		s.plant(planted{hour: 1, index: 1}) // of the running cluster
		first := ofDisk()
		s.prunes(ofDisk(), 1, first.Name)

		w.replaceCluster(2)
		other := ofDisk()
		s.prunes(other, 1)
		for cluster, want := range map[string]bool{production: false, staging: true} {
			name, err := s.Choose(w.t.Context(), Selection{Cluster: cluster})
			if err != nil || name == nameAt(1) || (name == other.Name) != want {
				w.t.Errorf("cluster %s: chose %q, %v", cluster, name, err)
			}
		}
	})
}

func TestFiles_OfTheOperatorAreNeitherDeletedNorReplaced(t *testing.T) {
	s := newShelf(t)
	store, elsewhere := s.addDataStore(), t.TempDir()
	theirs := []string{
		s.Path("files/jobs/a/cv.pdf"),
		s.Path("files/jobs/b/cv.pdf"), // release 0.5 has written a tombstone for it
		s.Path("gone/jobs/c/notes.txt"),
		s.Path("gone/jobs/d/part"),       // the store has a file of this name
		filepath.Join(elsewhere, "part"), // likewise, behind a link
	}
	s.plantCopy("jobs/b/cv.pdf", hour(1))
	for _, path := range theirs {
		s.put(path, "the operator's")
	}
	s.link(elsewhere, s.Path("files/jobs/e"))
	s.put(filepath.Join(store, "jobs/d/part"), "rows")
	s.put(filepath.Join(store, "jobs/e/part"), "rows")
	s.link(t.TempDir(), s.Path("files/large")) // to a bigger disk
	s.plantCopy("large/30/old", hour(1))

	s.must(s.CopyFiles(t.Context()))
	s.prunes(s.plant(planted{hour: 24 * 365 * 200, index: 1}), 1, "gone/jobs/b/cv.pdf", "gone/large/30/old")
	for _, path := range theirs {
		if got, err := os.ReadFile(path); string(got) != "the operator's" {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
	if _, err := os.Stat(s.Path("files/large/30/old")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the expired copy: %v", err)
	}
	if !strings.Contains(s.notes.String(), "jobs/e/part is not backed up") {
		t.Errorf("notes: %s", &s.notes)
	}
}

func TestFiles_OutliveAClockThatGoesBackwards(t *testing.T) {
	const future = 24 * 365 * 200
	s := newShelf(t, planted{hour: future, index: 10})
	s.addDataStore()
	copied := s.plantCopy("jobs/a/part", time.Time{})
	s.must(s.CopyFiles(t.Context())) // finds the file gone, seemingly before the backup that needs it
	s.prunes(s.plant(planted{hour: future + 1, index: 20}), 2)
	s.prunes(s.plant(planted{hour: future + 2, index: 30}), 2, append(copied, nameAt(future))...)
}

func TestRestoreFiles_ReplacesNothingBehindALink(t *testing.T) {
	s := newShelf(t)
	part := filepath.Join(t.TempDir(), "part")
	s.put(part, "the running cluster's")
	s.link(filepath.Dir(part), filepath.Join(s.addDataStore(), "jobs/a"))
	s.plantCopy("jobs/a/part", time.Time{})
	n, err := s.RestoreFiles(t.Context(), production)
	if got, _ := os.ReadFile(part); n != 0 || err != nil || string(got) != "the running cluster's" {
		t.Errorf("%d restored, %v; the file is %q", n, err, got)
	}
}

func TestRemoveOld_SparesTheTargetOfALink(t *testing.T) {
	for _, link := range []string{handNamed, "known-good"} {
		s := newShelf(t, planted{hour: 1, index: 10}, planted{hour: 2, index: 20})
		s.link(nameAt(1), s.Path(link))
		s.prunes(s.plant(planted{hour: 3, index: 30}), 1, nameAt(2))
	}
}

// The hold of a cluster that was forgotten would keep its job's files for ever.
func TestRestoreFiles_RestoresNoHoldOfAnotherCluster(t *testing.T) {
	const job = "01ARZ3NDEKTSV4RRFFQ69G5FAV"
	s := newShelf(t)
	store := s.addDataStore()
	holds := map[string]string{}
	for _, cluster := range []string{production, staging} {
		holds[cluster] = mapreduce.Hold{Cluster: cluster, Namespace: "0123456789abcdef", Job: job}.On(job)
		s.plantCopy(holds[cluster], time.Time{})
	}
	n, err := s.RestoreFiles(t.Context(), production)
	if _, missing := os.Stat(filepath.Join(store, holds[production])); n != 1 || err != nil || missing != nil {
		t.Errorf("%d restored, %v; the cluster's own hold: %v", n, err, missing)
	}
}
