package s3

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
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
	lateByDay = lateRows.ReplacedRows(data.AsLines, "day")
)

// lateExports has each way to export the text "new" to s3://bucket/out.
var lateExports = map[string]func(context.Context, *sdk.Client) error{
	"job": func(ctx context.Context, c *sdk.Client) error {
		_, err := runJob(ctx, c, lateFlat, data.List("new").To("s3://bucket/out"))
		return err
	},
	"job by day": func(ctx context.Context, c *sdk.Client) error {
		_, err := runJob(ctx, c, lateByDay, data.List("new").To("s3://bucket/out").ReplacingAll())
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
	cluster.StartWorker(sdk.WorkerConfig{Slots: 1}, lateRows, lateFlat, lateByDay)
	cluster.ConfigureClients(func(config *sdk.ClientConfig) { config.Logger = slog.Default() })
	return cluster.NewClient("submitter")
}

// exported returns the files in s3://bucket/out.
func exported(f *fake) map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	files := map[string]string{}
	for key, content := range f.objects {
		if name, ok := strings.CutPrefix(key, "out/"); ok {
			files[name] = string(content)
		}
	}
	return files
}

func neverAnswer(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

// wantOnlyOutput checks that the exports have left _SUCCESS, parts and their lists, and no upload.
func wantOnlyOutput(t *testing.T, f *fake) {
	t.Helper()
	files := exported(f)
	if _, found := files["_SUCCESS"]; !found {
		t.Error("_SUCCESS is missing")
	}
	for name := range files {
		if strings.HasPrefix(path.Base(name), ".") && !strings.HasSuffix(name, "-01") {
			t.Errorf("the exports have left %s", name)
		}
	}
	if n := f.openUploads(); n > 0 {
		t.Errorf("the exports have left %d uploads", n)
	}
}

func (f *fake) openUploads() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.uploads)
}

func isCompletion(r *http.Request) bool {
	return isPart(r) && r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
}

func TestExport_ALateDeletionFailsItsReaders(t *testing.T) {
	client := startLateCluster(t)
	s, _ := behind(t, passAll)
	s.prefix = "out/"
	_, err := runJob(t.Context(), client, lateByDay, data.List("a", "b").To("s3://bucket/out").ReplacingAll())
	must(t, err)
	for _, part := range []string{"day=1/part-00001.txt", "day=2/part-00000.txt", "day=2/part-00001.txt"} {
		must(t, s.Remove(t.Context(), part))
	}
	for pattern, missing := range map[string]string{
		"":                      "/part-0000",
		"/day=1/part-*":         "day=1/part-00001.txt",
		"/*/part-00000.txt":     "day=2/part-00000.txt", // its directory has no part left
		"/day=1/part-00000.*":   "",
		"/day=1/part-00000.txt": "",
	} {
		_, err := data.Lines("s3://bucket/out"+pattern).Listed(t.Context(), 0)
		if (err == nil) != (missing == "") || !strings.Contains(fmt.Sprint(err), missing) {
			t.Errorf("%q: got %v, want %q to be missing", pattern, err, missing)
		}
	}
	_, err = runJob(t.Context(), client, lateByDay, data.List[string]().To("s3://bucket/out").Replacing("2"))
	must(t, err)
	_, err = data.Lines("s3://bucket/out/*/part-00000.txt").Listed(t.Context(), 0)
	must(t, err)
}

func TestExport_WritesAgainWhatIsNotStaged(t *testing.T) {
	client := startLateCluster(t)
	var happened atomic.Bool
	for trouble, intercept := range map[string]func(*fake, http.ResponseWriter, *http.Request) bool{
		"no multipart uploads": func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
			return r.URL.Query().Has("uploads") && refuse(w, http.StatusNotImplemented, "NotImplemented")
		},
		"may not list parts": func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
			return r.Method == http.MethodGet && isPart(r) && refuse(w, http.StatusForbidden, "AccessDenied")
		},
		"expired uploads": func(f *fake, _ http.ResponseWriter, r *http.Request) bool {
			if isCompletion(r) && !happened.Swap(true) {
				f.mu.Lock()
				defer f.mu.Unlock()
				clear(f.uploads)
				f.objects[strings.TrimPrefix(r.URL.Path, "/bucket/")] = []byte("1\told\n2\told\n") // of the same size
			}
			return false
		},
	} {
		for name, export := range lateExports {
			t.Run(trouble+"/"+name, func(t *testing.T) {
				happened.Store(false)
				_, f := behind(t, intercept)
				must(t, export(t.Context(), client))
				wantOnlyOutput(t, f)
				if all := fmt.Sprint(exported(f)); strings.Count(all, "new\n") != 2 || strings.Contains(all, "old") {
					t.Errorf("got %q, want two new rows", all)
				}
			})
		}
	}
}

func TestExport_WritesAnEmptyPartThatTheServerCannotStage(t *testing.T) {
	_, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
		isEmpty := r.URL.Query().Has("partNumber") && r.ContentLength == 0
		return isEmpty && refuse(w, http.StatusBadRequest, "EntityTooSmall")
	})
	_, err := data.Table[string, int]{}.Write(t.Context(), "s3://bucket/out", data.AsLines)
	must(t, err)
	wantOnlyOutput(t, f)
	if _, found := exported(f)["part-00000.txt"]; !found {
		t.Error("the part is missing")
	}
}

func TestExport_AbortsOnlyTheUploadsOfEndedExports(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	const part = "part-00000.txt"
	for name, c := range map[string]struct {
		claim, marker    string
		isDenied, isOpen bool
		failure, notice  string
	}{
		"ended":   {},
		"waiting": {claim: `{"owner":{"job":"other"},"state":"staging","written":"NOW"}`, isOpen: true},
		"denied":  {isDenied: true, isOpen: true, notice: "s3:AbortMultipartUpload"},
		"denied after it began": {
			marker: ".new-part-00000.txt-00", isDenied: true, isOpen: true, failure: "s3:AbortMultipartUpload",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
				isAbort := r.Method == http.MethodDelete && r.URL.Query().Has("uploadId")
				return c.isDenied && isAbort && refuse(w, http.StatusForbidden, "AccessDenied")
			})
			s.prefix = "out/"
			unrecorded := openUpload(t, s, part, "of another program")
			upload := openUpload(t, s, part, "late")
			record := fmt.Appendf(nil, `{"uploads":[{"name":%q,"id":%q}]}`, part, upload.ID)
			must(t, put(t, s, ".new-.export-000000000007-1", record))
			if c.claim != "" {
				now := time.Now().Add(-time.Hour).Format(time.RFC3339)
				must(t, put(t, s, ".export-000000000007", []byte(strings.Replace(c.claim, "NOW", now, 1))))
			}
			if c.marker != "" {
				must(t, put(t, s, c.marker, nil))
			}
			err := lateExports["process"](t.Context(), client)
			_, isWritten := exported(f)[part]
			if (c.failure == "") != isWritten || !strings.Contains(fmt.Sprint(err), c.failure) {
				t.Errorf("got the error %v and a part: %v; want %q", err, isWritten, c.failure)
			}
			if log := takeLog(); !strings.Contains(log, c.notice) {
				t.Errorf("got the log %q, want %q", log, c.notice)
			}
			must(t, s.CheckUpload(t.Context(), unrecorded))
			if err := s.CheckUpload(t.Context(), upload); (err == nil) != c.isOpen {
				t.Errorf("the check of the upload returns %v", err)
			}
		})
	}
}

func TestExport_ThatIsCanceledAbortsAllItsUploads(t *testing.T) {
	client := startLateCluster(t)
	held := make(chan struct{})
	aborted := make(chan struct{}, 1)
	_, f := behind(t, func(f *fake, w http.ResponseWriter, r *http.Request) bool {
		switch {
		case isPartUpload(r) && strings.HasSuffix(r.URL.Path, "part-00001.txt"):
			_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
			close(held)
			neverAnswer(w, r)
			return true
		case r.Method == http.MethodDelete && claim.IsFile(path.Base(r.URL.Path)):
			f.ServeHTTP(w, r)
			aborted <- struct{}{}
			return true
		}
		return false
	})
	// With one slot, the first part is staged before the second begins.
	job, err := lateFlat.Submit(t.Context(), client, data.List("a", "b").To("s3://bucket/out"))
	must(t, err)
	<-held
	must(t, job.Cancel(t.Context(), "wrong input"))
	<-aborted
	if files, uploads := exported(f), f.openUploads(); len(files) > 0 || uploads > 0 {
		t.Errorf("the export has left %q and %d uploads", files, uploads)
	}
}
