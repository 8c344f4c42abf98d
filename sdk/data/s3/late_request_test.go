package s3

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/exportjob"
	"github.com/fanfold/fanfold/sdk/data"
)

var (
	copiedRows = data.Map("copied", func(_ context.Context, text string, emit func(lateRow)) error {
		if text != "" {
			emit(lateRow{Day: 1, Text: text})
			emit(lateRow{Day: 2, Text: text})
		}
		return nil
	}, sdk.CopySlow())
	copiedFlat  = copiedRows.Written(data.AsLines)
	copiedByDay = copiedRows.WrittenRows(data.AsLines, "day")
	copiedDay   = copiedRows.ReplacedRows(data.AsLines, "day")
)

const (
	lateNotice  = "a late request of it may still change these files"
	marksNotice = "may remove _SUCCESS or place a marker"
)

// delayer keeps back the first request that would publish a part, as a slow proxy does. It lets
// those for day=1/ pass, so that the part is not the first of its task.
type delayer struct {
	once    sync.Once
	held    chan struct{}
	deliver func()
	// answer responds in place of the bucket.
	answer http.HandlerFunc
}

func newDelayer(answer http.HandlerFunc) *delayer {
	return &delayer{held: make(chan struct{}), answer: answer}
}

func neverAnswer(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func (d *delayer) intercept(f *fake, w http.ResponseWriter, r *http.Request) (isFirst bool) {
	publishing := http.MethodPut
	if r.URL.Query().Has("uploadId") {
		publishing = http.MethodPost
	}
	if !isPart(r) || r.Method != publishing || strings.Contains(r.URL.Path, "/day=1/") {
		return false
	}
	d.once.Do(func() { isFirst = true })
	if !isFirst {
		return false
	}
	body, _ := io.ReadAll(r.Body)
	late := r.Clone(context.Background())
	late.Body = io.NopCloser(bytes.NewReader(body))
	d.deliver = func() { f.ServeHTTP(httptest.NewRecorder(), late) }
	close(d.held)
	d.answer(w, r)
	return true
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

func wantOnlyOutput(t *testing.T, f *fake) {
	t.Helper()
	names := slices.Sorted(maps.Keys(exported(f)))
	isHidden := func(name string) bool { return strings.Contains("/"+name, "/.") }
	if !slices.Contains(names, "_SUCCESS") || slices.ContainsFunc(names, isHidden) {
		t.Errorf("the destination has %q", names)
	}
}

func awaitClosed(t *testing.T, c chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(2 * time.Minute):
		t.Fatal("the export has not made the expected request")
	}
}

type textExport = *sdk.Workflow[data.Route[string], []data.File]

// cancelWhileHeld exports a text, and cancels the job once its request is kept back.
func cancelWhileHeld(t *testing.T, c *sdk.Client, w textExport, text string, d *delayer) (job string) {
	submitted, err := w.Submit(t.Context(), c, data.List(text).To("s3://bucket/out"))
	must(t, err)
	awaitClosed(t, d.held)
	must(t, c.Cancel(t.Context(), submitted.ID(), "wrong input"))
	return submitted.ID()
}

func TestExport_WithdrawsTheUploadOfACanceledExport(t *testing.T) {
	client := startLateCluster(t)
	for name, c := range map[string]struct {
		canceled textExport
		text     string
		later    string // a key of lateExports
		emptied  bool
	}{
		"flat":                {canceled: copiedFlat, text: "old", later: "job"},
		"by day":              {canceled: copiedByDay, text: "old", later: "job by day"},
		"empty part":          {canceled: copiedFlat, later: "job"},
		"before a process":    {canceled: copiedFlat, text: "old", later: "process"},
		"emptied destination": {canceled: copiedFlat, text: "old", later: "job", emptied: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(data.AddressVariable, t.TempDir())
			delayed := newDelayer(neverAnswer)
			var once sync.Once
			stopped := make(chan struct{})
			s, f := behind(t, func(f *fake, w http.ResponseWriter, r *http.Request) (dropped bool) {
				if r.Method == http.MethodDelete && r.URL.Query().Has("uploadId") {
					once.Do(func() { // a killed worker would not abort its own upload
						dropped = true
						close(stopped)
					})
				}
				return dropped || delayed.intercept(f, w, r)
			})
			cancelWhileHeld(t, client, c.canceled, c.text, delayed)
			awaitClosed(t, stopped)
			if c.emptied {
				s.prefix = ""
				must(t, s.Remove(t.Context(), "out/"))
			}
			must(t, lateExports[c.later](t.Context(), client))
			want := exported(f)
			delayed.deliver()
			if diff := cmp.Diff(want, exported(f)); diff != "" {
				t.Errorf("the late request has changed the output:\n%s", diff)
			}
			wantOnlyOutput(t, f)
		})
	}
}

func TestExport_WarnsAlsoIfTheDestinationWasEmptied(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	delayed := newDelayer(neverAnswer)
	s, _ := behind(t, delayed.intercept)
	// This job stands for a killed one: it neither gets an answer nor notices that.
	job, err := lateFlat.Submit(t.Context(), client, data.List("old").To("s3://bucket/out"))
	must(t, err)
	awaitClosed(t, delayed.held)
	s.prefix = ""
	must(t, s.Remove(t.Context(), "out/"))
	must(t, lateExports["job"](t.Context(), client))
	if log := takeLog(); !strings.Contains(log, lateNotice) {
		t.Errorf("there is no notice:\n%s", log)
	}
	must(t, client.Cancel(t.Context(), job.ID(), "the test is over"))
}

func TestExport_WithoutRowsWarnsOfALateRequest(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	delayed := newDelayer(neverAnswer)
	behind(t, delayed.intercept)
	cancelWhileHeld(t, client, lateByDay, "old", delayed)
	_, err := runJob(t.Context(), client, copiedDay, data.List("").To("s3://bucket/out").Replacing("2").AllowEmpty())
	must(t, err)
	if log := takeLog(); !strings.Contains(log, lateNotice) {
		t.Errorf("there is no notice:\n%s", log)
	}
}

func TestExport_WarnsOfTheRequestOfACanceledExport(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	for name, workflow := range map[string]textExport{"job": lateFlat, "job by day": lateByDay, "process": lateFlat} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(data.AddressVariable, t.TempDir())
			delayed := newDelayer(neverAnswer)
			_, f := behind(t, func(f *fake, w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet && r.URL.Query().Has("uploads") {
					return refuse(w, http.StatusForbidden, "AccessDenied") // which must not fail the export
				}
				return delayed.intercept(f, w, r)
			})
			canceled := cancelWhileHeld(t, client, workflow, "old", delayed)
			for range 2 { // the request can damage the second export too
				must(t, lateExports[name](t.Context(), client))
				log := takeLog()
				if !strings.Contains(log, "job "+canceled+" was writing") || !strings.Contains(log, "allows s3:List") {
					t.Errorf("the log does not name job %s and the permission:\n%s", canceled, log)
				}
				wantOnlyOutput(t, f)
			}
		})
	}
}

func TestExport_WarnsTheNextExportOfAnUnansweredRequest(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	for name, export := range lateExports {
		for _, isAnswer := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", isAnswer), func(t *testing.T) {
				t.Setenv(data.AddressVariable, t.TempDir())
				delayed := newDelayer(func(w http.ResponseWriter, _ *http.Request) {
					if isAnswer {
						refuse(w, http.StatusServiceUnavailable, "SlowDown")
					} else {
						http.Error(w, "upstream connect error", http.StatusServiceUnavailable)
					}
				})
				_, f := behind(t, delayed.intercept)
				isJob := name != "process" // which keeps no copy of its intent, and warns by itself
				for i, want := range []bool{false, !isAnswer && isJob} {
					must(t, export(t.Context(), client))
					log := takeLog()
					if strings.Contains(log, lateNotice) != want {
						t.Errorf("export %d: want a notice: %v\n%s", i+1, want, log)
					}
					if strings.Contains(log, marksNotice) {
						t.Errorf("export %d: a notice of a marker, but the request was for a part:\n%s", i+1, log)
					}
					wantOwn := !isJob && i == 0 && !isAnswer
					if strings.Contains(log, "a request got no answer") != wantOwn {
						t.Errorf("export %d: want a warning of its own request: %v\n%s", i+1, wantOwn, log)
					}
					wantOnlyOutput(t, f)
				}
			})
		}
	}
}

func TestExport_JudgesTheIntentOfAKilledProcess(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	const intent = ".new-.export-000000000007-1"
	for name, c := range map[string]struct {
		dir                string
		age                time.Duration
		unreadable         bool
		noticed, staysOpen bool
	}{
		"recent":            {dir: "day=1/", age: 25 * time.Minute, noticed: true},
		"unreadable":        {dir: "day=1/", unreadable: true, noticed: true},
		"expired":           {dir: "day=1/", age: 31 * time.Minute},
		"another directory": {dir: "day=3/", staysOpen: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(data.AddressVariable, t.TempDir())
			s, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
				isRead := r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, intent)
				return c.unreadable && isRead && refuse(w, http.StatusForbidden, "AccessDenied")
			})
			s.prefix = "out/"
			const format = `{"export":"000000000007","scope":{"format":"txt","dirs":[%q]},"written":%q}`
			must(t, put(t, s, intent, fmt.Appendf(nil, format, c.dir, time.Now().Add(-c.age).Format(time.RFC3339))))
			foreign := []string{"day=1/notes.txt", "day=1/part-00000.csv", "day=4/part-00000.txt"}
			part := c.dir + "part-00009.txt"
			for _, name := range append(foreign, part) {
				openUpload(t, s, name)
			}
			must(t, lateExports["job by day"](t.Context(), client))
			if log := takeLog(); strings.Contains(log, lateNotice) != c.noticed {
				t.Errorf("want a notice: %v\n%s", c.noticed, log)
			}
			uploads, err := s.Uploads(t.Context())
			must(t, err)
			open := map[string]bool{part: false}
			for _, upload := range uploads {
				open[upload.Name] = true
			}
			_, hasIntent := exported(f)[intent]
			if len(open) != len(foreign)+1 || open[part] != c.staysOpen || hasIntent != c.staysOpen {
				t.Errorf("the open uploads are %v; the intent remains: %v", open, hasIntent)
			}
		})
	}
}

func TestExport_ContinuesIfItMayNotWriteAnIntent(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	for name, export := range lateExports {
		t.Run(name, func(t *testing.T) {
			_, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
				return strings.Contains(r.URL.Path, "/.new-.export-") && refuse(w, http.StatusForbidden, "AccessDenied")
			})
			must(t, export(t.Context(), client))
			if log := takeLog(); !strings.Contains(log, "allow writing and deleting .new-.export-*") {
				t.Errorf("there is no notice:\n%s", log)
			}
			wantOnlyOutput(t, f)
		})
	}
}

func TestExport_SucceedsIfItMayNotDeleteAnIntent(t *testing.T) {
	client := startLateCluster(t)
	for name, export := range lateExports {
		t.Run(name, func(t *testing.T) {
			behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
				isRemoval := r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/.new-.export-")
				return isRemoval && refuse(w, http.StatusForbidden, "AccessDenied")
			})
			must(t, export(t.Context(), client))
		})
	}
}

func TestExport_ChecksItsTurnAfterItHasWrittenItsIntent(t *testing.T) {
	client := startLateCluster(t)
	_, f := behind(t, func(f *fake, _ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/.new-.export-") {
			time.Sleep(50 * time.Millisecond) // a concurrent check would pass meanwhile
			f.mu.Lock()
			defer f.mu.Unlock()
			maps.DeleteFunc(f.objects, func(key string, _ []byte) bool { return strings.HasPrefix(key, "out/.export-") })
		}
		return false
	})
	err := lateExports["job"](t.Context(), client)
	if _, written := exported(f)["part-00000.txt"]; written || err == nil {
		t.Errorf("the part was written without a turn: %v; the error is %v", written, err)
	}
}

func TestExport_KeepsAnIntentForOtherDirectories(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	s, _ := behind(t, func(*fake, http.ResponseWriter, *http.Request) bool { return false })
	s.prefix = "out/"
	const format = `{"export":"000000000007","scope":{"format":"txt","dirs":["day=1/","day=2/"]},"written":%q}`
	must(t, put(t, s, ".new-.export-000000000007-1", fmt.Appendf(nil, format, time.Now().Format(time.RFC3339))))
	for _, day := range []string{"1", "2"} {
		_, err := runJob(t.Context(), client, copiedDay, data.List("").To("s3://bucket/out").Replacing(day))
		must(t, err)
		if log := takeLog(); !strings.Contains(log, lateNotice) {
			t.Errorf("there is no notice for day %s:\n%s", day, log)
		}
	}
}

func TestExport_WarnsOfItsOwnLateMarkerOrRemovalOfSuccess(t *testing.T) {
	takeLog := captureLog(t)
	client := startLateCluster(t)
	for name, export := range lateExports {
		for method, file := range map[string]string{http.MethodDelete: "/_SUCCESS", http.MethodPut: ".txt-00"} {
			t.Run(name+"/"+method, func(t *testing.T) {
				t.Setenv(data.AddressVariable, t.TempDir())
				var replacing atomic.Bool
				_, f := behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
					if r.Method != method || !strings.HasSuffix(r.URL.Path, file) {
						return false
					}
					return replacing.Swap(false) && refuse(w, http.StatusGatewayTimeout, "GatewayTimeout")
				})
				for _, want := range []bool{false, true} {
					replacing.Store(want)
					must(t, export(t.Context(), client))
					if log := takeLog(); strings.Contains(log, marksNotice) != want {
						t.Errorf("want a notice: %v\n%s", want, log)
					}
					wantOnlyOutput(t, f)
				}
			})
		}
	}
}

func TestExport_SendsNoRemovalOfSuccessToANewDestination(t *testing.T) {
	client := startLateCluster(t)
	for name, export := range lateExports {
		t.Run(name, func(t *testing.T) {
			behind(t, func(_ *fake, _ http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, "/_SUCCESS") {
					t.Error("the export has sent a deletion that could arrive after its _SUCCESS")
				}
				return false
			})
			must(t, export(t.Context(), client))
		})
	}
}

func TestRemoveSuccess_WarnsOfAnUnansweredRequest(t *testing.T) {
	takeLog := captureLog(t)
	var failed atomic.Bool
	behind(t, func(_ *fake, w http.ResponseWriter, r *http.Request) bool {
		isRemoval := r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, "/_SUCCESS")
		return isRemoval && !failed.Swap(true) && refuse(w, http.StatusGatewayTimeout, "GatewayTimeout")
	})
	for _, want := range []bool{true, false} {
		must(t, exportjob.RemoveSuccess(t.Context(), "s3://bucket/out"))
		if log := takeLog(); strings.Contains(log, marksNotice) != want {
			t.Errorf("want a warning: %v\n%s", want, log)
		}
	}
}
