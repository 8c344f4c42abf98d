package data_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// inbox is a file watcher whose jobs read their file.
type inbox struct {
	take *sdk.Task[data.File, string]
	mu   sync.Mutex
	jobs map[string]string // content, by job
}

func newInbox() *inbox {
	in := &inbox{jobs: map[string]string{}}
	in.take = sdk.NewTask("take", func(ctx context.Context, f data.File) (string, error) {
		text, err := f.Bytes(ctx)
		if err == nil {
			in.mu.Lock()
			in.jobs[sdk.Info(ctx).Job] = string(text)
			in.mu.Unlock()
		}
		return string(text), err
	})
	return in
}

// watch declares the scanning task, as one worker process would.
func (in *inbox) watch(c *sdk.Client) *sdk.Task[data.Source[data.File], data.Watched] {
	return data.Watch("inbox", func(ctx context.Context, f data.File, once sdk.SubmitOption) (data.Started, error) {
		return in.take.Submit(ctx, c, f, once, sdk.Retain(time.Minute))
	}, data.WatchConfig{})
}

// taken returns what the jobs have read, in order.
func (in *inbox) taken() (texts []string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, text := range in.jobs {
		texts = append(texts, text)
	}
	slices.Sort(texts)
	return texts
}

func TestWatch_EachFileHasOneJobWhoeverDies(t *testing.T) {
	dir := texts(t, map[string]string{"old.txt": "there before", "other.md": "no match", ".hidden.txt": "no match"})
	put := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		in := newInbox()
		first := c.StartWorker(sdk.WorkerConfig{}, in.take, in.watch(c.Client()))
		every := sdk.Schedule{Name: "inbox", Every: testrun.Sized(25*time.Second, 10*time.Second)}
		if err := in.watch(c.Client()).Schedule(t.Context(), c.Client(), data.Files(filepath.Join(dir, "*.txt")), every); err != nil {
			t.Fatal(err)
		}
		want := []string{"there before"}
		look := func(when string) {
			t.Helper()
			time.Sleep(2 * time.Minute)
			if diff := cmp.Diff(want, in.taken()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}
		look("at first")
		put("new.txt", "a new one")
		put("odd\xff\n.txt", "with an odd name")
		want = []string{"a new one", "there before", "with an odd name"}
		look("after two more")
		put("new.txt", "changed, and so another")
		want = append(want, "changed, and so another")
		slices.Sort(want)
		c.KillLeader()
		look("after the leader's death")

		first.Isolate() // it still looks, and nobody hears it
		second := c.StartWorker(sdk.WorkerConfig{}, in.take, in.watch(c.Client()))
		put("z.txt", "z")
		want = append(want, "z")
		look("after the worker's loss")
		first.Rejoin()
		look("after its return")
		if err := os.Rename(dir, dir+".away"); err != nil {
			t.Fatal(err)
		}
		look("without the folder")
		if err := os.Rename(dir+".away", dir); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(first.Stop(), second.Stop()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		for id := range in.jobs {
			if _, err := c.Client().Status(t.Context(), id); !errors.Is(err, sdk.ErrNotFound) {
				t.Errorf("job %s is still there: %v", id, err)
			}
		}
		c.StartWorker(sdk.WorkerConfig{}, in.take, in.watch(c.Client()))
		put("last.txt", "last")
		want = append(want, "last")
		slices.Sort(want)
		look("when all jobs are long gone")
	})
}

func TestWatch_AFileThatIsBeingWrittenWaits(t *testing.T) {
	dir := t.TempDir()
	file, err := os.Create(filepath.Join(dir, "slow"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		in := newInbox()
		c.StartWorker(sdk.WorkerConfig{}, in.take, in.watch(c.Client()))
		if err := in.watch(c.Client()).Schedule(t.Context(), c.Client(), data.Files(dir), sdk.Schedule{Name: "inbox", Every: 7 * time.Second}); err != nil {
			t.Fatal(err)
		}
		for i := range 30 { // it changes between any two looks at it
			fmt.Fprintln(file, i)
			if err := os.Chtimes(file.Name(), time.Time{}, time.Unix(int64(i), 0)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
		}
		if got := in.taken(); len(got) > 0 {
			t.Errorf("while the file grew, jobs read %q", got)
		}
		if time.Sleep(time.Minute); runtime.GOOS == "linux" && len(in.taken()) > 0 {
			t.Errorf("while the file was open for writing, jobs read %q", in.taken())
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := in.taken(); len(got) != 1 {
			t.Errorf("%d jobs for one file", len(got))
		}
	})
}

func TestWatch_WhatIsNotSubmittedIsNewAtTheNextLook(t *testing.T) {
	dir := texts(t, map[string]string{"a": "a", "b": "b", "c": "c"})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		in := newInbox()
		refused := 0
		watch := data.Watch("inbox", func(ctx context.Context, f data.File, once sdk.SubmitOption) (data.Started, error) {
			if filepath.Base(f.Path) == "b" && refused < 2 {
				refused++
				return nil, errors.New("not now")
			}
			return in.take.Submit(ctx, c.Client(), f, once)
		}, data.WatchConfig{})
		c.StartWorker(sdk.WorkerConfig{}, in.take, watch)
		job, err := watch.Submit(t.Context(), c.Client(), data.Files(dir))
		if err != nil {
			t.Fatal(err)
		}
		got, err := job.Await(t.Context())
		if want := (data.Watched{Files: 3, New: 1}); err != nil || got != want {
			t.Errorf("the third attempt says %+v, %v; want %+v", got, err, want)
		}
		time.Sleep(time.Minute)
		if diff := cmp.Diff([]string{"a", "b", "c"}, in.taken()); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}
