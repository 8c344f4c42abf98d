//go:build full

package s3

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// breakRoute refuses the connections of a store's process, from the first request that trigger
// selects until repair is called. The outage counts as known, which saves releaseAfter.
func breakRoute(s *store, trigger func(*http.Request) bool) (repair func()) {
	var broken, repaired atomic.Bool
	c := s.session.client.Load()
	working := c.http
	c.http = route(func(r *http.Request) (*http.Response, error) {
		if repaired.Load() || (!broken.Load() && !trigger(r)) {
			return working.Do(r)
		}
		broken.Store(true)
		o := &s.traffic.outage
		o.mu.Lock()
		defer o.mu.Unlock()
		o.began = time.Now().Add(-releaseAfter)
		o.failed = time.Now()
		return refusesConnections(r)
	})
	return func() { repaired.Store(true) }
}

// awaitRelease waits until a task of a job has been released.
func awaitRelease(t *testing.T, c *sdk.Client, job string) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for a, err := range c.Attempts(t.Context(), job, sdk.AttemptFilter{}) {
			must(t, err)
			if a.State == "RELEASED" {
				return
			}
		}
	}
	t.Fatal("got no released attempt, want one")
}

func TestOutage_AnExportStartsAgainAndLeavesNothing(t *testing.T) {
	captureLog(t)
	client := startLateCluster(t)
	s, f := behind(t, func(*fake, http.ResponseWriter, *http.Request) bool { return false })
	repair := breakRoute(s, isPartUpload)
	job, err := lateFlat.Submit(t.Context(), client, data.List("new").To("s3://bucket/out"), sdk.NoRetry())
	must(t, err)
	awaitRelease(t, client, job.ID())
	repair()
	_, err = job.Await(t.Context())
	must(t, err)
	wantOnlyOutput(t, f)
}

func TestOutage_ReleasesAMapperThatIgnoresTheError(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	s, _ := behind(t, func(*fake, http.ResponseWriter, *http.Request) bool { return false })
	must(t, put(t, s, "a", []byte("text")))
	repair := breakRoute(s, func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/a") })
	lookUp := data.Map("look-up", func(ctx context.Context, name string, emit func(string)) error {
		if body, err := s.Read(ctx, name, 0, -1); err == nil {
			text, err := io.ReadAll(body)
			emit(string(text))
			return errors.Join(err, body.Close())
		}
		return nil
	})
	cluster, err := sdktest.Start()
	must(t, err)
	defer cluster.Close()
	cluster.StartWorker(sdk.WorkerConfig{}, lookUp)
	job, err := lookUp.Submit(t.Context(), cluster.Client(), data.List("a"), sdk.NoRetry())
	must(t, err)
	awaitRelease(t, cluster.Client(), job.ID())
	repair()
	table, err := job.Await(t.Context())
	must(t, err)
	if got := table.Rows; got != 1 {
		t.Errorf("got %d rows, want 1", got)
	}
}

func TestOutage_ReleasesATaskThatRetainsTheTableOfItsInput(t *testing.T) {
	t.Setenv(data.AddressVariable, "s3://bucket/work")
	s, _ := behind(t, func(*fake, http.ResponseWriter, *http.Request) bool { return false })
	var submitted atomic.Bool
	repair := breakRoute(s, func(*http.Request) bool { return submitted.Load() })
	cluster, err := sdktest.Start()
	must(t, err)
	defer cluster.Close()
	cluster.StartWorker(sdk.WorkerConfig{}, lateRows)
	table, err := runJob(t.Context(), cluster.Client(), lateRows.Workflow, data.List("new"))
	must(t, err)
	export := exportjob.Workflow("export", data.AsLines, false)
	request := exportjob.Request{Table: table.Stored, Folder: "s3://bucket/out"}
	job, err := export.Submit(t.Context(), cluster.Client(), request)
	must(t, err)
	submitted.Store(true)
	cluster.StartWorker(sdk.WorkerConfig{}, export)
	awaitRelease(t, cluster.Client(), job.ID())
	repair()
}
