package s3

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type lateRow struct {
	Day  int
	Text string
}

var (
	lateRows = data.Map("late", func(_ context.Context, text string, emit func(lateRow)) error {
		emit(lateRow{Day: 1, Text: text})
		emit(lateRow{Day: 2, Text: text})
		return nil
	})
	lateFlat  = lateRows.Written(data.AsLines)
	lateByDay = lateRows.WrittenRows(data.AsLines, "day")
)

// lateExports has each way to export the text "new" to s3://bucket/out.
var lateExports = map[string]func(context.Context, *sdk.Client) error{
	"job": func(ctx context.Context, c *sdk.Client) error {
		_, err := runJob(ctx, c, lateFlat, data.List("new").To("s3://bucket/out"))
		return err
	},
	"job by day": func(ctx context.Context, c *sdk.Client) error {
		_, err := runJob(ctx, c, lateByDay, data.List("new").To("s3://bucket/out"))
		return err
	},
	"process": func(ctx context.Context, c *sdk.Client) error {
		table, err := runJob(ctx, c, lateRows.Workflow, data.List("new"))
		if err == nil {
			_, err = table.Write(ctx, "s3://bucket/out", data.AsLines)
		}
		return err
	},
}

func runJob[In, Out any](ctx context.Context, c *sdk.Client, w *sdk.Workflow[In, Out], in In) (out Out, _ error) {
	job, err := w.Submit(ctx, c, in, sdk.NoRetry())
	if err != nil {
		return out, err
	}
	return job.Await(ctx)
}

// isPart reports whether a request is for a part of s3://bucket/out.
func isPart(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/bucket/out/") && strings.HasPrefix(path.Base(r.URL.Path), "part-")
}

func isPartUpload(r *http.Request) bool { return r.Method == http.MethodPut && isPart(r) }

func startLateCluster(t *testing.T) *sdk.Client {
	t.Setenv(data.AddressVariable, t.TempDir())
	cluster, err := sdktest.Start()
	must(t, err)
	t.Cleanup(func() { cluster.Close() })
	cluster.StartWorker(sdk.WorkerConfig{}, lateRows, lateFlat, lateByDay, copiedFlat, copiedByDay, copiedDay)
	cluster.ConfigureClients(func(config *sdk.ClientConfig) { config.Logger = slog.Default() })
	return cluster.NewClient("submitter")
}

func TestExport_FailsIfALateUploadHasReplacedAPart(t *testing.T) {
	client := startLateCluster(t)
	for name, export := range lateExports {
		for _, late := range []string{"old", "longer"} {
			t.Run(name+"/"+late, func(t *testing.T) {
				var once sync.Once
				_, f := behind(t, func(f *fake, w http.ResponseWriter, r *http.Request) bool {
					if !isPartUpload(r) {
						return false
					}
					f.ServeHTTP(w, r)
					once.Do(func() {
						f.mu.Lock()
						defer f.mu.Unlock()
						key := strings.TrimPrefix(r.URL.Path, "/bucket/")
						f.objects[key] = bytes.ReplaceAll(f.objects[key], []byte("new"), []byte(late))
					})
					return true
				})
				err := export(t.Context(), client)
				f.mu.Lock()
				defer f.mu.Unlock()
				_, succeeded := f.objects["out/_SUCCESS"]
				if succeeded || err == nil || !strings.Contains(err.Error(), "start a new export") {
					t.Errorf("_SUCCESS exists: %v; the error is %v", succeeded, err)
				}
			})
		}
	}
}

func TestExport_AcceptsTheSameContentUnderAnotherETag(t *testing.T) {
	client := startLateCluster(t)
	for name, export := range lateExports {
		for _, mayRead := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", mayRead), func(t *testing.T) {
				behind(t, func(f *fake, w http.ResponseWriter, r *http.Request) bool {
					if isPartUpload(r) {
						f.ServeHTTP(httptest.NewRecorder(), r)
						w.Header().Set("Etag", `"another"`)
						return true
					}
					return !mayRead && isPart(r) && refuse(w, http.StatusForbidden, "AccessDenied")
				})
				must(t, export(t.Context(), client))
			})
		}
	}
}

func TestExport_SaysThatALaterOneHasReplacedItsParts(t *testing.T) {
	client := startLateCluster(t)
	var once sync.Once
	behind(t, func(f *fake, _ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Get("prefix") != "out/part-" {
			return false
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.objects["out/part-00000.txt"] != nil { // the last step lists its parts
			once.Do(func() {
				maps.DeleteFunc(f.objects, func(key string, _ []byte) bool { return strings.HasPrefix(key, "out/.") })
				f.objects["out/part-00000.txt"] = []byte("later")
			})
		}
		return false
	})
	err := lateExports["job"](t.Context(), client)
	if err == nil || !strings.Contains(err.Error(), mapreduce.TakenOver) {
		t.Error(err)
	}
}
