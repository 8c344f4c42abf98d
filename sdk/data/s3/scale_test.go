package s3

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

const manySplits, manyKeys = 4000, 2048

// allToAll sends records from every split to every partition.
var allToAll = data.Group("all-to-all", func(_ context.Context, line string, emit func(int, string)) error {
	for key := range manyKeys {
		emit(key, line)
	}
	return nil
}, func(_ context.Context, _ int, lines iter.Seq[string], emit func(int)) error {
	if all := slices.Collect(lines); slices.IsSorted(all) {
		emit(len(all))
	}
	return nil
}).Partitions(256)

func TestTerabyteShape(t *testing.T) {
	if _, err := os.Stat("/proc/self/status"); err != nil || os.Getenv("FANFOLD_TEST_NIGHTLY") == "" {
		t.Skip("this test needs Linux and FANFOLD_TEST_NIGHTLY=1")
	}
	t.Run("all partitions", checkAllPartitions)
	t.Run("busy store", checkBusyStore)
}

// The store is a directory, because a local server needs too long for a million requests.
func checkAllPartitions(t *testing.T) {
	client, newWorker := startNode(t, t.TempDir())
	worker := newWorker()
	worker.Env = append(worker.Env, "GOMEMLIMIT=230MiB")
	start(t, worker)
	var text []byte
	for i := range manySplits {
		text = fmt.Appendf(text, "%04d\n", i)
	}
	path := t.TempDir() + "/lines"
	must(t, os.WriteFile(path, text, 0o644))
	source := data.Lines(path)
	source.SplitBytes = 5
	job, err := allToAll.Submit(t.Context(), client, source)
	must(t, err)
	table, err := job.Await(t.Context())
	must(t, err)
	for row, err := range table.All(t.Context()) {
		if err != nil || row.Value != manySplits {
			t.Fatal(row, err)
		}
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", worker.Process.Pid))
	must(t, err)
	peak, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	must(t, err)
	if t.Logf("%d rows in %d partitions, with a peak of %d MiB", table.Rows, len(table.Parts), peak>>10); table.Rows != manyKeys || len(table.Parts) < 250 || peak > 256<<10 {
		t.Fail()
	}
}

func TestReduce_ReusesConnections(t *testing.T) {
	if os.Getenv("FANFOLD_TEST_NIGHTLY") == "" {
		t.Skip("this test needs FANFOLD_TEST_NIGHTLY=1")
	}
	var mu sync.Mutex
	connections := map[string]bool{}
	behind(t, func(_ *fake, _ http.ResponseWriter, r *http.Request) bool {
		time.Sleep(20 * time.Millisecond)
		mu.Lock()
		defer mu.Unlock()
		connections[r.RemoteAddr] = true
		return false
	})
	t.Setenv(data.AddressVariable, "s3://bucket/work")
	cluster, err := sdktest.Start()
	must(t, err)
	defer cluster.Close()
	timed := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		if began := time.Now(); strings.HasSuffix(sdk.Info(ctx).Task, ".reduce") {
			defer func() { t.Logf("a reducer of 256 runs took %v", time.Since(began)) }()
		}
		return next(ctx, input)
	}
	cluster.StartWorker(sdk.WorkerConfig{Slots: 16, Interceptors: []sdk.Interceptor{timed}}, allToAll.Partitions(2))
	job, err := allToAll.Submit(t.Context(), cluster.Client(), data.List(make([]string, 256)...))
	must(t, err)
	_, err = job.Await(t.Context())
	must(t, err)
	mu.Lock()
	defer mu.Unlock()
	if t.Logf("512 reads used %d connections", len(connections)); len(connections) > 128 {
		t.Fail()
	}
}
