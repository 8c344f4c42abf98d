package olddata

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/internal/olddata/testdata/app"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/embedded"
)

// newest is the minor number of the newest recorded release.
const newest = 9

// In virtual time, the test chooses the age of a recording. Right after its end, its timers are
// still pending. After a year, all that can expire has expired.
func TestEmbedded_FinishesTheJobsOfEveryRelease(t *testing.T) {
	useTemporaryStores(t)
	ages := testrun.Sized([]time.Duration{year}, []time.Duration{app.MaxRecordingTime, year})
	for minor := 1; minor <= newest; minor++ {
		for _, form := range []string{"stopped", "killed"} {
			for _, age := range ages {
				t.Run(fmt.Sprintf("0.%d/%s/%v", minor, form, age), func(t *testing.T) {
					r := unpack(t, minor, form)
					synctest.Test(t, func(t *testing.T) {
						time.Sleep(time.Until(r.Time.Add(age)))
						r.finishJobs(t, r.openEmbedded(t))
					})
				})
			}
		}
	}
}

const year = 365 * 24 * time.Hour

func (r *recording) openEmbedded(t *testing.T) *sdk.Client {
	node, err := embedded.Open(r.path("data"), embedded.Config{FinishUpgrade: true, Logger: errorLogger(t)})
	must(t, err)
	t.Cleanup(func() { must(t, node.Close()) })
	return node.Client()
}

// A recording is a copy of what one release has left behind in one form, such as "killed".
type recording struct {
	app.Recording
	minor int
	dir   string
}

func (r *recording) path(name string) string { return filepath.Join(r.dir, name) }

// finishJobs runs today's worker, and checks the outcome of every job and everything that runs.
func (r *recording) finishJobs(t *testing.T, client *sdk.Client) {
	// The limit is only for failures, and for a recording so new that its timers are pending.
	ctx, cancel := context.WithTimeout(t.Context(), app.Soon+2*time.Minute)
	defer cancel()
	application := app.New(r.minor, false)
	if got, want := len(r.Jobs), len(application.Cases); got != want {
		t.Fatalf("the recording has %d jobs, want %d: record the release again", got, want)
	}
	var want []string
	for _, c := range application.Cases {
		want = append(want, strings.Fields(c.After)...)
		if c.Resume == nil {
			continue
		}
		if err := c.Resume(ctx, client, r.Jobs[c.Name]); err != nil {
			t.Fatalf("%s: %v", c.Name, err)
		}
	}

	stopped := make(chan error)
	go func() { stopped <- application.Worker(client, errorLogger(t)).Run(ctx) }()
	for _, c := range application.Cases {
		result := c.Result
		if result == nil {
			result = app.Outcome
		}
		if got, err := result(ctx, client, r.Jobs[c.Name]); err != nil {
			t.Errorf("%s: %v", c.Name, err)
		} else if got != c.Want {
			t.Errorf("%s: got %s, want %s", c.Name, got, c.Want)
		}
	}
	application.AwaitRuns(ctx, want) // callbacks and compensations may follow an outcome
	cancel()
	must(t, <-stopped)

	got, keys := application.Runs()
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("runs after the upgrade (-want +got):\n%s", diff)
	}
	// With another key, an interrupted run would have its effect twice.
	for run, key := range keys {
		if old, repeated := r.Keys[run]; repeated && key != old {
			t.Errorf("%s: got the idempotency key %s, want %s", run, key, old)
		}
	}
}

// useTemporaryStores also keeps the workers from sweeping the user's own data store.
func useTemporaryStores(t *testing.T) {
	app.Stores = t.TempDir()
	t.Setenv(data.AddressVariable, t.TempDir())
}

// unpack extracts one form of a release. Its data store has a fixed address, so only one copy of a
// form can be in use at a time.
func unpack(t *testing.T, minor int, form string) *recording {
	release := fmt.Sprint("0.", minor)
	dir := t.TempDir()
	must(t, extract(filepath.Join("testdata", release+".tar.gz"), form, dir))
	r := &recording{minor: minor, dir: filepath.Join(dir, form)}
	text, err := os.ReadFile(r.path("recording.json"))
	must(t, err)
	must(t, json.Unmarshal(text, &r.Recording))
	if minor >= 2 {
		store := filepath.Join(app.Stores, release, form)
		must(t, os.RemoveAll(store))
		must(t, os.CopyFS(store, os.DirFS(r.path("store"))))
	}
	return r
}

// extract writes the directory top of an archive into dir.
func extract(archive, top, dir string) error {
	file, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		return err
	}
	entries := tar.NewReader(unzipped)
	for {
		header, err := entries.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if !strings.HasPrefix(header.Name, top+"/") {
			continue
		}
		if err := writeEntry(filepath.Join(dir, header.Name), header.FileInfo().Mode(), entries); err != nil {
			return err
		}
	}
}

func writeEntry(path string, mode os.FileMode, content io.Reader) error {
	if mode.IsDir() {
		return os.Mkdir(path, mode.Perm())
	}
	all, err := io.ReadAll(content)
	if err != nil {
		return err
	}
	return os.WriteFile(path, all, mode.Perm())
}

func errorLogger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
