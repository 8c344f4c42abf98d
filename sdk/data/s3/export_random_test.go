package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type exportFault string

const (
	noFault    exportFault = "no fault"
	badValue   exportFault = "a bad value"
	emptyInput exportFault = "an empty input"
	// otherLayout is an export of another family, and so in another format or with other columns.
	otherLayout exportFault = "another layout"
	// After a kill, no task starts or returns, and no request has an effect.
	killed   exportFault = "a kill"
	canceled exportFault = "a cancellation"
	// A held request kills its export, and arrives after the next one.
	heldRequest exportFault = "a held request"
)

// saboteur injects a fault at one point of an export. The points are its requests, and the start
// and the end of each of its tasks.
type saboteur struct {
	// tasks is held for reading by each running task.
	tasks sync.RWMutex

	mu      sync.Mutex
	fault   exportFault
	at      int // the point of the fault
	points  int // passed so far
	cancel  func()
	delayed *http.Request
}

// arm prepares for the next export.
func (s *saboteur) arm(fault exportFault, at int, cancel func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
	s.at = at
	s.cancel = cancel
	s.points = 0
	s.delayed = nil
}

// disarm waits for the export's tasks. It returns their points, and the request that was held.
func (s *saboteur) disarm() (points int, delayed *http.Request) {
	s.tasks.Lock()
	defer s.tasks.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.points, s.delayed
}

// pass counts a point, and reports whether the export is dead.
func (s *saboteur) pass() (isDead bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.points++
	if s.points > s.at && s.fault == canceled {
		s.cancel()
	}
	return s.points > s.at && s.fault == killed
}

func (s *saboteur) interceptTask(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	if !strings.HasPrefix(path.Ext(sdk.Info(ctx).Task), ".export-") {
		return next(ctx, input)
	}
	s.tasks.RLock()
	defer s.tasks.RUnlock()
	errKilled := errors.New("killed")
	if s.pass() {
		return nil, errKilled
	}
	result, err := next(ctx, input)
	if s.pass() {
		return nil, errKilled
	}
	return result, err
}

func (s *saboteur) interceptRequest(_ *fake, w http.ResponseWriter, r *http.Request) bool {
	if s.pass() {
		return refuse(w, http.StatusBadRequest, "Killed")
	}
	if !isVisibleChange(r) || !s.hold(r) {
		return false
	}
	return refuse(w, http.StatusBadRequest, "Killed")
}

// isVisibleChange reports whether a request writes or deletes a part, a marker or _SUCCESS.
func isVisibleChange(r *http.Request) bool {
	query := r.URL.Query()
	switch {
	case r.Method == http.MethodGet, r.Method == http.MethodHead, query.Has("uploads"):
		return false
	case query.Has("uploadId"):
		return r.Method == http.MethodPost
	}
	return strings.Contains(r.URL.Path, "part-") || path.Base(r.URL.Path) == "_SUCCESS"
}

// hold reports whether it has kept the request for later.
func (s *saboteur) hold(r *http.Request) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fault != heldRequest || s.points <= s.at || s.delayed != nil {
		return false
	}
	body, _ := io.ReadAll(r.Body) // the bucket rejects a short one
	s.delayed = r.Clone(context.Background())
	s.delayed.Body = io.NopCloser(bytes.NewReader(body))
	s.fault = killed
	return true
}

// exportSequence is a series of exports to one destination.
type exportSequence struct {
	*testing.T
	random   *rand.Rand
	client   *sdk.Client
	saboteur *saboteur
	bucket   *fake
	family   exportFamily
	other    exportFamily // cannot share its destination
	folder   string

	exports [][]string // the rows of each export so far
	points  int        // of the last export without a fault
}

func (q *exportSequence) isBucket() bool { return strings.HasPrefix(q.folder, "s3://") }

// files returns the content of the destination's files whose base names match a pattern.
func (q *exportSequence) files(pattern string) map[string]string {
	all := map[string]string{}
	if prefix, ok := strings.CutPrefix(q.folder, "s3://bucket/out/"); ok {
		for name, content := range exported(q.bucket) {
			if strings.HasPrefix(name, prefix+"/") {
				all[name] = content
			}
		}
	} else {
		must(q.T, fs.WalkDir(os.DirFS(q.folder), ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			content, err := os.ReadFile(path.Join(q.folder, name))
			if errors.Is(err, fs.ErrNotExist) { // the tasks of a canceled job are removing what they have staged
				return nil
			}
			all[name] = string(content)
			return err
		}))
	}
	maps.DeleteFunc(all, func(name, _ string) bool {
		matches, _ := path.Match(pattern, path.Base(name))
		return !matches
	})
	return all
}

const partFiles = "part-*"

// visible returns the files that readers look at. Equal bytes have equal ETags in this bucket.
func (q *exportSequence) visible() map[string]string {
	files := q.files(partFiles)
	maps.Copy(files, q.files(".new-part-*-0[01]"))
	maps.Copy(files, q.files("_SUCCESS"))
	return files
}

// export runs one export, and checks what its fault may have left. It returns the request that was
// held.
func (q *exportSequence) export(fault exportFault) (delayed *http.Request) {
	forms := q.family.forms
	if fault == otherLayout {
		forms = q.other.forms
	}
	form := forms[q.random.IntN(len(forms))]
	items, rows := drawItems(q.random, len(q.exports))
	q.exports = append(q.exports, rows)
	switch {
	case fault == badValue && !form.hasBadValues:
		fault = noFault
	case fault == badValue:
		items[q.random.IntN(len(items))].BadFor = q.family.layout
	case fault == emptyInput:
		items = nil
	}
	// The number of points varies from run to run, and must not change the later draws.
	at := int(q.random.Float64() * float64(q.points))
	q.Logf("%s of %d partitions with %s at point %d", form.name, len(items), fault, at)
	before := q.visible()

	ctx, cancel := context.WithCancel(q.Context())
	defer cancel()
	q.saboteur.arm(fault, at, cancel)
	err := form.run(ctx, q.client, items, q.folder)
	points, delayed := q.saboteur.disarm()
	got := rowsIn(q.T, q.files(partFiles))
	changes := cmp.Diff(before, q.visible())

	switch fault {
	case noFault:
		must(q.T, err)
		q.points = points
		if len(q.files("_SUCCESS")) != 1 || !slices.Equal(got, rows) {
			q.Fatalf("got the rows %q, want %q and _SUCCESS", got, rows)
		}
	case badValue, emptyInput, otherLayout:
		if want := refusals[fault]; err == nil || !strings.Contains(err.Error(), want) {
			q.Fatalf("got the error %v, want %q", err, want)
		}
		if changes != "" {
			q.Fatalf("the output has changed (-want +got):\n%s", changes)
		}
	case canceled:
		if isFinished := slices.Equal(got, rows) && len(q.files("_SUCCESS")) == 1; changes != "" && !isFinished {
			q.Fatalf("the output is neither unchanged nor finished (-before +after):\n%s", changes)
		}
	}
	q.checkSuccess()
	q.ageClaims()
	return delayed
}

var writtenTime = regexp.MustCompile(`"written":"[^"]+"`)

// ageClaims lets some minutes pass, because Write cannot ask the cluster whether a job has ended.
func (q *exportSequence) ageClaims() {
	earlier := fmt.Sprintf(`"written":%q`, time.Now().Add(-5*time.Minute).Format(time.RFC3339))
	for name, content := range q.files(".export-*") {
		aged := []byte(writtenTime.ReplaceAllString(content, earlier))
		if !q.isBucket() {
			must(q.T, os.WriteFile(path.Join(q.folder, name), aged, 0o600))
			continue
		}
		q.bucket.mu.Lock()
		q.bucket.objects["out/"+name] = aged
		q.bucket.mu.Unlock()
	}
}

var refusals = map[exportFault]string{badValue: "/part-0", emptyInput: "has no rows", otherLayout: "one data set"}

// checkSuccess fails if _SUCCESS stands beside anything but the rows of one export.
func (q *exportSequence) checkSuccess() {
	got := rowsIn(q.T, q.files(partFiles))
	isWhole := slices.ContainsFunc(q.exports, func(rows []string) bool { return slices.Equal(rows, got) })
	if !isWhole && len(q.files("_SUCCESS")) > 0 {
		q.Fatalf("got _SUCCESS beside the rows %q, want those of one export", got)
	}
}

// deliver lets a held request arrive after the next export, and then repairs the destination.
func (q *exportSequence) deliver(delayed *http.Request) {
	q.export(noFault)
	q.Logf("%s %s arrives", delayed.Method, delayed.URL)
	q.bucket.ServeHTTP(httptest.NewRecorder(), delayed)
	if got, want := rowsIn(q.T, q.files(partFiles)), q.exports[len(q.exports)-1]; !slices.Equal(got, want) {
		_, err := data.Lines(q.folder).Listed(q.Context(), 0)
		if delayed.Method != http.MethodDelete || err == nil {
			q.Fatalf("got the rows %q, want %q; a reader gets the error %v", got, want, err)
		}
	}
	q.export(noFault)
}

func (q *exportSequence) run() {
	faults := []exportFault{badValue, killed, canceled}
	if q.isBucket() {
		faults = append(faults, heldRequest, heldRequest)
	}
	for _, fault := range []exportFault{noFault, badValue, emptyInput, otherLayout, noFault} {
		q.export(fault)
	}
	for range 3 {
		if delayed := q.export(faults[q.random.IntN(len(faults))]); delayed != nil {
			q.deliver(delayed)
		}
	}
	q.export(noFault)
}

func TestExport_RandomSequencesNeverDamageTheOutputSilently(t *testing.T) {
	captureLog(t)
	random := testrun.Rand(t)
	t.Setenv(data.AddressVariable, t.TempDir())
	faults := new(saboteur)
	_, bucket := behind(t, faults.interceptRequest)
	cluster, err := sdktest.Start()
	must(t, err)
	t.Cleanup(func() { cluster.Close() })
	families, units := drawnFamilies(t)
	cluster.StartWorker(sdk.WorkerConfig{Slots: 4, Interceptors: []sdk.Interceptor{faults.interceptTask}}, units...)
	cluster.ConfigureClients(func(config *sdk.ClientConfig) { config.Logger = slog.Default() })
	client := cluster.NewClient("submitter")

	// Every family gets a bucket, and then a directory.
	sequences := testrun.Sized(2, 2*len(families))
	if testrun.Nightly() {
		sequences = 10 * len(families)
	}
	for n := range sequences {
		q := exportSequence{
			random: rand.New(rand.NewPCG(random.Uint64(), 0)), client: client, saboteur: faults, bucket: bucket,
			family: families[n%len(families)], other: families[otherFamily(n%len(families))],
			folder: fmt.Sprint("s3://bucket/out/", n),
		}
		if (n/len(families))%2 == 1 {
			q.folder = t.TempDir()
		}
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			q.T = t
			q.run()
		})
	}
}

// otherFamily returns a family with another format or other directory columns than family n.
func otherFamily(n int) int {
	const lines, linesByDay, jsonLines = 0, 1, 6
	switch {
	case n%2 == 1:
		return lines
	case n%4 == 0:
		return jsonLines
	}
	return linesByDay
}
