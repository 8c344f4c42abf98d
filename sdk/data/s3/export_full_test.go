//go:build full

package s3

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// stopVariable names the point at which a worker waits to be killed, such as "stage/after".
const stopVariable = "FANFOLD_TEST_STOP"

// running is the task of the worker's only slot.
var running sdk.TaskInfo

func reach(point string) {
	midway := !strings.HasSuffix(running.Task, ".export-stage") || running.Shard == 1
	if midway && os.Getenv(stopVariable) == running.Step+"/"+point {
		fmt.Println("kill me")
		time.Sleep(time.Hour)
	}
}

// edition is a cell that can stop its worker in the middle of a file.
type edition string

func (e edition) MarshalText() ([]byte, error) {
	reach("inside")
	return []byte(e), nil
}

type dayRow struct {
	Day     int
	Edition edition
}

var (
	editions = data.Map("editions", func(_ context.Context, text string, emit func(dayRow)) error {
		for i := range 100 {
			emit(dayRow{i % 2, edition(text)})
		}
		return nil
	}, sdk.Queue("exports"))
	flatExport  = editions.Written(data.AsLines)
	dailyExport = editions.ReplacedRows(data.AsLines, "day")
)

func init() {
	workerSetups["exports"] = func(client *sdk.Client) *sdk.Worker {
		stops := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
			running = sdk.Info(ctx)
			reach("before")
			defer reach("after")
			return next(ctx, input)
		}
		worker := sdk.NewWorker(client, sdk.WorkerConfig{
			Queues: map[string]int{"exports": 1}, LeaseTTL: 3 * time.Second, Interceptors: []sdk.Interceptor{stops},
		})
		worker.Register(flatExport, dailyExport)
		return worker
	}
}

const oldRows, newRows, noRows = "400 old, 0 new", "0 old, 300 new", "an error"

// exportRig is a cluster whose exports run in processes that can be killed.
type exportRig struct {
	client    *sdk.Client
	newWorker func() *exec.Cmd
}

// read describes what a job gets from a folder.
func (r exportRig) read(ctx context.Context, folder string) string {
	job, err := countWords.Submit(ctx, r.client, data.Lines(folder), sdk.NoRetry())
	if err != nil {
		return noRows
	}
	table, err := job.Await(ctx)
	if err != nil {
		return noRows
	}
	counts, err := data.Lookup(ctx, table)
	if err != nil {
		return noRows
	}
	return fmt.Sprintf("%d old, %d new", counts["old"], counts["new"])
}

// keepReading reads a folder until the test ends.
func (r exportRig) keepReading(t *testing.T, folder string) {
	var reader sync.WaitGroup
	t.Cleanup(reader.Wait)
	reader.Go(func() {
		seen := map[string]int{}
		for ; t.Context().Err() == nil; time.Sleep(50 * time.Millisecond) {
			got := r.read(t.Context(), folder)
			if seen[got]++; got != oldRows && got != newRows && got != noRows {
				t.Errorf("a reader got %s", got)
			}
		}
		t.Log(seen)
	})
}

// work starts a worker, and returns a function that kills it at its stop, or at once without one.
func (r exportRig) work(t *testing.T, stop string) (kill func()) {
	worker := r.newWorker()
	worker.Env = append(worker.Env, setupVariable+"=exports", stopVariable+"="+stop)
	said, err := worker.StdoutPipe()
	must(t, err)
	start(t, worker)
	return func() {
		if stop != "" {
			_, err := bufio.NewReader(said).ReadString('\n')
			must(t, err)
		}
		must(t, worker.Process.Kill())
	}
}

func TestExport_SurvivesAKilledWorkerAtEachStep(t *testing.T) {
	startSeaweed(t)
	var r exportRig
	r.client, r.newWorker = startNode(t, t.TempDir())
	start(t, r.newWorker())
	// One job passes all its stops, each in a new worker. A stop has what a reader then gets.
	stops := [][2]string{
		{"prepare/after", oldRows}, {"stage/inside", oldRows}, {"stage/after", oldRows},
		{"end/before", oldRows}, {"end/after", newRows},
	}
	for _, c := range []struct {
		name, folder string
		isByDay      bool
	}{
		{name: "directory", folder: t.TempDir()},
		{name: "directory by day", folder: t.TempDir(), isByDay: true},
		{name: "bucket", folder: "s3://bucket/flat"},
		{name: "bucket by day", folder: "s3://bucket/daily", isByDay: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			submit := func(in data.Route[string]) (*sdk.Job[[]data.File], error) {
				if c.isByDay {
					return dailyExport.Submit(t.Context(), r.client, in.ReplacingAll())
				}
				return flatExport.Submit(t.Context(), r.client, in)
			}
			export := func(stops [][2]string, texts ...string) {
				job, err := submit(data.List(texts...).To(c.folder))
				must(t, err)
				for _, stop := range stops {
					r.work(t, stop[0])()
					if got := r.read(t.Context(), c.folder); got != stop[1] {
						t.Errorf("after a kill at %s, a reader got %s, want %s", stop[0], got, stop[1])
					}
				}
				defer r.work(t, "")()
				_, err = job.Await(t.Context())
				must(t, err)
			}
			export(nil, "old", "old", "old", "old")
			r.keepReading(t, c.folder)
			export(stops, "new", "new", "new")
			_, err := data.Find(t.Context(), c.folder+"/_SUCCESS")
			hidden, _ := data.Find(t.Context(), c.folder+"/**/.*")
			isList := func(e data.Entry) bool { return strings.HasSuffix(e.Name, "-01") }
			hidden = slices.DeleteFunc(hidden, isList)
			if got := r.read(t.Context(), c.folder); got != newRows || err != nil || len(hidden) > 0 {
				t.Errorf("in the end a reader got %s; hidden files: %v; _SUCCESS: %v", got, hidden, err)
			}
		})
	}
}

// TestDailyPipeline gives a bucket to the test of the guide's pipeline, which cannot be imported.
func TestDailyPipeline(t *testing.T) {
	startSeaweed(t)
	if _, err := exec.LookPath("duckdb"); err != nil {
		t.Skip("this test needs duckdb")
	}
	month := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-v", "../../../docs/examples/data",
		"-tags=pebblegozstd,full", "-run=TestDaily_OverAMonth", "-month.root=s3://bucket/shop", "-month.duckdb")
	out, err := month.CombinedOutput()
	t.Logf("%s", out)
	if err != nil || !strings.Contains(string(out), "--- PASS") {
		t.Errorf("the month has not passed: %v", err)
	}
}
