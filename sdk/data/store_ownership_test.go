package data_test

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// plant writes old files below dir, and returns their paths.
func plant(t *testing.T, dir string, names ...string) (paths []string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Error(err)
		}
		if err := os.WriteFile(path, []byte("planted"), 0o644); err != nil {
			t.Error(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-2*month)); err != nil {
			t.Error(err)
		}
		paths = append(paths, path)
	}
	return paths
}

// wantFiles checks that dir has exactly these files and links.
func wantFiles(t *testing.T, dir string, want []string) {
	t.Helper()
	if diff := cmp.Diff(want, filesBelow(t, dir), cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

func wantPlanted(t *testing.T, paths []string) {
	t.Helper()
	for _, path := range paths {
		if content, err := os.ReadFile(path); err != nil || string(content) != "planted" {
			t.Errorf("%s is lost: %q, %v", path, content, err)
		}
	}
}

// only returns the one path in the store that matches a pattern.
func (s site) only(pattern string) string {
	s.Helper()
	paths, err := filepath.Glob(filepath.Join(s.dir, pattern))
	if err != nil || len(paths) != 1 {
		s.Errorf("%s matches %q, %v", pattern, paths, err)
		return s.TempDir()
	}
	return paths[0]
}

// otherHold is the name of a hold of another cluster.
func otherHold(job string) string { return "jobs/" + job + "/held/0123abcd.0123456789abcdef." + job }

// duringMap returns a job that calls f while it maps its only record.
func duringMap(f func(ctx context.Context)) *data.Reduction[string, string, int, int] {
	return data.MapReduce("hooked", func(ctx context.Context, word string, emit func(string, int)) error {
		f(ctx)
		emit(word, 1)
		return nil
	}, sum)
}

func TestStore_AJobAndItsCleanupSpareTheUsersFiles(t *testing.T) {
	var current site
	var mine []string
	outside := t.TempDir()
	hooked := duringMap(func(context.Context) {
		step := filepath.Dir(current.only("jobs/*/*/tmp"))
		mine = plant(t, step, "notes.txt", "part-00000.csv", "tmp/draft", "../invoice.pdf", "../held/orders.csv",
			"../files/1.pdf", "../only-scans/page-1.png")
		link := filepath.Join(step, "part-001-b00000")
		if err := os.Symlink(plant(t, outside, "linked")[0], link); err == nil {
			mine = append(mine, link)
		}
	})
	onSite(t, func(s site) {
		current = s
		job, table := finished(s, hooked, data.List("a"))
		wantPlanted(s.T, mine)
		s.must(table.Remove(s.Context()))
		wantPlanted(s.T, mine)
		mine = append(mine, plant(s.T, s.dir, "jobs/"+sdk.NewJobID()+"/cv.pdf", "jobs/etl/run.sh")...)
		s.age(month)
		s.purge(job)
		s.must(data.Sweep(s.Context(), s.client))
		wantFiles(s.T, s.dir, mine)
	}, hooked)
}

func TestSweep_GivesNoHoldToADirectoryOfTheUsers(t *testing.T) {
	onSite(t, func(s site) {
		job, err := sdk.Declare[int, int]("invoice").Submit(s.Context(), s.client, 1)
		s.must(err)
		mine := plant(s.T, s.dir, "jobs/"+job.ID()+"/invoice.pdf")
		s.must(data.Sweep(s.Context(), s.client))
		wantFiles(s.T, s.dir, mine)
	})
}

func TestSweep_LeavesNothingOfEarlierReleases(t *testing.T) {
	onSite(t, func(s site) {
		s.must(os.CopyFS(s.dir, os.DirFS("testdata/release-0.2/store")))
		s.must(os.CopyFS(s.dir, os.DirFS("testdata/release-0.2/running")))
		dir := filepath.Join(s.dir, "jobs", sdk.NewJobID())
		plant(s.T, dir, "files/0", "only-f3c/skipped.jsonl", "only-f3c/.new-part-000-b00000-4711", "only-scans/scan-0")
		s.must(os.MkdirAll(filepath.Join(dir, "map", "out"), 0o755))
		s.age(month)
		s.sweepTakesAll()
		if left, err := os.ReadDir(filepath.Join(s.dir, "jobs")); err != nil || len(left) > 0 {
			s.Errorf("directories are left: %v, %v", left, err)
		}
	})
}

func TestStore_CachesAndLargeValuesExpireWithoutTheUsersFiles(t *testing.T) {
	const hash = "5941bddb56d10887330a66fec7a7d463"
	dir := store(t)
	if err := os.Symlink(t.TempDir(), filepath.Join(dir, "large")); err != nil {
		t.Log("the test runs without a link:", err)
	}
	mine := plant(t, dir, "reuse/templates/letter.docx", "reuse/words/"+hash+"-notes", "reuse/README",
		"large/7/photo.jpg", "large/7/old/"+hash+hash, "large/007/"+hash+hash, "large/999999/"+hash+hash)
	expired := plant(t, dir, "reuse/words/"+hash, "reuse/words/"+hash+"-01maqxqk432wa702ejfpnt1xqt",
		"large/7/"+hash+hash, "large/7/.new-"+hash+hash[:8]+"-4711")
	opened, err := data.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := data.OpenShelf(t.Context(), opened, "other", data.Reuse{Version: "1"}); err != nil {
		t.Fatal(err)
	}
	forever := &data.LargeValues{Above: 1, Keep: math.MaxInt64}
	e, err := forever.Encode([]byte(`"large"`), nil)
	if err != nil || !strings.HasPrefix(string(e.Data), "large/106751/") {
		t.Errorf("a value that never expires is stored as %s, %v", e.Data, err)
	}
	wantPlanted(t, mine)
	for _, path := range expired {
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			t.Errorf("%s has not expired: %v", path, err)
		}
	}
}

// A cluster that is restored in the middle of a job continues in the directory of the original.
func TestStore_NothingIsDeletedThatAnotherClusterHolds(t *testing.T) {
	var current site
	var theirs []string
	hooked := duringMap(func(ctx context.Context) {
		step := filepath.Dir(current.only("jobs/*/*/tmp"))
		theirs = plant(t, step, "part-000-10000000b00000", "tmp/run-0-10000000800000")
		plant(t, current.dir, otherHold(sdk.Info(ctx).Job))
	})
	onSite(t, func(s site) {
		current = s
		job, table := finished(s, hooked, data.List("a"))
		s.must(table.Remove(s.Context()))
		s.age(month)
		s.purge(job)
		s.sweepKeeps(table)
		wantPlanted(s.T, theirs)
		s.must(data.Forget(s.Context(), "0123abcd"))
		s.sweepTakesAll()
	}, hooked)
}

func TestStore_ATaskHoldsFilesThatWerePlannedInAnotherCluster(t *testing.T) {
	onSite(t, func(s site) {
		job := sdk.NewJobID()
		held := filepath.Join(s.dir, "jobs", job, "held")
		hooked := duringMap(func(context.Context) {
			if holds, err := os.ReadDir(held); err != nil || len(holds) != 2 {
				s.Errorf("while the job writes, its holds are %v, %v", holds, err)
			}
		}).MapWith(sdk.Queue("maps"))
		restore := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
			s.must(os.RemoveAll(held))
			plant(s.T, s.dir, otherHold(job))
			return next(ctx, input)
		}
		s.startWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, hooked)
		// The mapper has a worker of its own, which has not planned the job and whose sweep is over.
		mapper := sdk.WorkerConfig{Queues: map[string]int{"maps": 1}, Interceptors: []sdk.Interceptor{restore}}
		s.startWorker(mapper, hooked)
		finished(s, hooked, data.List("a"), sdk.JobID(job))
	})
}

func TestStore_ClustersThatPlanTheSameJobShareNoFile(t *testing.T) {
	onSite(t, func(old site) {
		job, table := finished(old, words, data.List("a"))
		restored := old
		restored.cluster = sdktest.NewCluster(old.T, 1)
		restored.client = restored.cluster.Client()
		restored.startWorker(sdk.WorkerConfig{}, words)
		_, other := finished(restored, words, data.List("b"), sdk.JobID(job))
		if rowsOf(old.T, table)["a"] != 1 || rowsOf(old.T, other)["b"] != 1 || table.Dir == other.Dir {
			old.Errorf("the tables are mixed up: %+v and %+v", table, other)
		}
	})
}

func TestRemove_InATaskSparesTheTableOfAnotherCluster(t *testing.T) {
	var table counts
	remove := sdk.NewTask("remove", func(ctx context.Context, _ int) (int, error) { return 0, table.Remove(ctx) })
	onSite(t, func(s site) {
		_, table = finished(s, words, data.List("a"))
		other := s
		other.cluster = sdktest.NewCluster(s.T, 1)
		other.client = other.cluster.Client()
		other.startWorker(sdk.WorkerConfig{}, remove)
		finished(other, remove, 0)
		rowsOf(s.T, table)
		finished(s, remove, 0)
		if _, err := os.Stat(filepath.Join(s.dir, table.Dir)); !errors.Is(err, fs.ErrNotExist) {
			s.Errorf("the table's own cluster has not removed it: %v", err)
		}
	}, remove)
}

func TestWrite_NeverDeletesAnInputWithAnotherCompression(t *testing.T) {
	store(t)
	dir := t.TempDir()
	input := plant(t, dir, "part-00000.txt")
	table := sdktest.Run(t, streaming(data.Pipeline{}), data.Lines(dir))
	_, err := table.Write(t.Context(), dir, data.AsLines+".gz")
	wantError(t, err, "would replace the job's input")
	wantPlanted(t, input)

	dir = t.TempDir()
	plant(t, dir, "part-00000.sheet.csv")
	_, err = sdktest.Run(t, words, data.Lines(dir)).Write(t.Context(), dir, data.AsSpreadsheetCSV)
	wantError(t, err, "would replace the job's input")
}
