package s3

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// The manual's terabyte has 4,096 splits, and 256 reducers that share the 5,500 reads a second of
// an S3 prefix. The fleet runs six of those reducers, with their share of that rate.
const (
	fleetSplits   = 4096
	fleetReducers = 6
	fleetRate     = 5500 * fleetReducers / 256.0
	fleetReads    = fleetSplits * fleetReducers
	// slotsVariable has the number of a host's slots.
	slotsVariable = "FANFOLD_TEST_SLOTS"
)

// fleetSort has the settings of the guide. Each split has a row for every partition.
var fleetSort = data.Sort("fleet", func(_ context.Context, line string, emit func(string, string)) error {
	for i := range 4 * fleetReducers {
		row := fmt.Sprintf("%02d %s", i, line)
		emit(row, row)
	}
	return nil
}, sdk.CopySlow()).Partitions(fleetReducers).WrittenRows(data.AsLines)

func init() {
	workerSetups["fleet"] = func(client *sdk.Client) *sdk.Worker {
		report := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
			step := path.Base(sdk.Info(ctx).Step)
			fmt.Println("began", step)
			result, err := next(ctx, input)
			_, released := errors.AsType[*worker.UnreachableError](err)
			switch {
			case ctx.Err() != nil:
				fmt.Println("overtaken", step)
			case released: // an outage of 20 seconds uses no attempt
				fmt.Println("released", step)
			case err != nil:
				fmt.Printf("failed %s %q\n", step, err)
			default:
				fmt.Println("finished", step)
			}
			return result, err
		}
		slots, _ := strconv.Atoi(os.Getenv(slotsVariable)) // 0 would be the default
		worker := sdk.NewWorker(client, sdk.WorkerConfig{Slots: slots, Interceptors: []sdk.Interceptor{report}})
		worker.Register(fleetSort)
		return worker
	}
}

// event is a line that a host has printed.
type event struct {
	host, line string
	at         time.Time
}

// fleet is a node, a throttling bucket, and hosts that are processes.
type fleet struct {
	testing.TB
	bucket   *fake
	address  string
	server   *http.Server
	throttle tokenBucket
	reads    atomic.Int64 // requests for runs, throttled or not
	client   *sdk.Client
	newHost  func() *exec.Cmd

	mu     sync.Mutex
	events []event
}

func newFleet(t testing.TB) *fleet {
	f := &fleet{TB: t, address: "127.0.0.1:" + freePorts(t, 1)[0], throttle: tokenBucket{rate: fleetRate}}
	f.bucket = &fake{objects: map[string][]byte{}, uploads: map[string]map[int][]byte{}, page: 1000}
	for i := range fleetSplits {
		f.bucket.objects["in"] = fmt.Appendf(f.bucket.objects["in"], "%04d\n", i*1237%fleetSplits)
	}
	f.listen()
	t.Cleanup(func() { _ = f.server.Close() })
	connect(t, "http://"+f.address)
	f.client, f.newHost = startNode(t, "s3://bucket/work")
	return f
}

func (f *fleet) listen() {
	listener, err := net.Listen("tcp", f.address)
	must(f, err)
	f.server = &http.Server{Handler: f}
	go f.server.Serve(listener)
}

// ServeHTTP throttles the reads of runs. The host "slow", which is its access key, needs ten
// seconds for each request that moves rows.
func (f *fleet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	isRun := strings.Contains(r.URL.Path, "/run-")
	movesRows := isRun || strings.Contains(r.URL.Path, "/part-")
	if movesRows && strings.Contains(r.Header.Get("Authorization"), "Credential=slow/") {
		time.Sleep(10 * time.Second)
	}
	if isRun && r.Method == http.MethodGet {
		f.reads.Add(1)
		if !f.throttle.admit() {
			refuse(w, http.StatusServiceUnavailable, "SlowDown")
			return
		}
	}
	f.bucket.ServeHTTP(w, r)
}

func (f *fleet) startHost(name string, slots int) *os.Process {
	host := f.newHost()
	host.Env = append(host.Env, setupVariable+"=fleet", "AWS_ACCESS_KEY_ID="+name, fmt.Sprint(slotsVariable, "=", slots))
	out, err := host.StdoutPipe()
	must(f, err)
	start(f, host)
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			f.mu.Lock()
			f.events = append(f.events, event{name, lines.Text(), time.Now()})
			f.mu.Unlock()
		}
	}()
	return host.Process
}

// find returns the events that begin with a text.
func (f *fleet) find(prefix string) []event {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.events), func(e event) bool { return !strings.HasPrefix(e.line, prefix) })
}

func (f *fleet) submit() *sdk.Job[[]data.File] {
	source := data.Lines("s3://bucket/in")
	source.SplitBytes = 5
	job, err := fleetSort.Submit(f.Context(), f.client, source.To("s3://bucket/out"))
	must(f, err)
	return job
}

// check waits for the job, and verifies its output and that no attempt has failed.
func (f *fleet) check(job *sdk.Job[[]data.File]) {
	_, err := job.Await(f.Context())
	must(f, err)
	for _, e := range f.find("failed") {
		f.Errorf("%s: %s", e.host, e.line)
	}
	var got, want []byte
	for i := range 4 * fleetReducers {
		for line := range fleetSplits {
			want = fmt.Appendf(want, "%02d %04d\n", i, line)
		}
	}
	f.bucket.mu.Lock()
	defer f.bucket.mu.Unlock()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(f.bucket.objects)), func(name string) bool {
		const listOfParts = "out/.new-part-00000.txt-01"
		return !strings.HasPrefix(name, "out/") || name == listOfParts
	})
	for _, name := range names {
		got = append(got, f.bucket.objects[name]...)
	}
	if !bytes.Equal(got, want) || len(names) != 1+fleetReducers || names[0] != "out/_SUCCESS" {
		f.Errorf("the output has %d bytes in %q, and should have %d", len(got), names, len(want))
	}
}

// checkBusyStore loses a host and restarts the store while all reducers run, one of them on a slow
// host.
func checkBusyStore(t *testing.T) {
	f := newFleet(t)
	f.startHost("first", 2)
	f.startHost("second", 2)
	f.startHost("slow", 1)
	lost := f.startHost("lost", 1)
	job := f.submit()
	for len(f.find("began reduce")) < fleetReducers || f.reads.Load() < fleetReads/10 {
		if failed := f.find("failed"); len(failed) > 0 {
			t.Fatal(failed)
		}
		time.Sleep(time.Second)
	}
	must(t, lost.Kill())
	must(t, f.server.Close())
	time.Sleep(26 * time.Second)
	f.listen()
	f.check(job)

	isSlow := func(e event) bool { return e.host == "slow" }
	if !slices.ContainsFunc(f.find("began reduce"), isSlow) || slices.ContainsFunc(f.find("finished reduce"), isSlow) {
		t.Error("the job has waited for the slow host's reducer, or that had none")
	}
	waits := 0
	for entry, err := range f.client.Logs(t.Context(), job.ID(), sdk.LogFilter{}) {
		must(t, err)
		if strings.HasPrefix(entry.GetLine().GetText(), mapreduce.StoreWait) {
			waits++
		}
	}
	t.Logf("the reduce phase took %v and %d requests for %d reads, and logged %d waits",
		f.reducePhase().Round(time.Second), f.reads.Load(), fleetReads, waits)
	if waits == 0 {
		t.Fail()
	}
}

func (f *fleet) reducePhase() time.Duration {
	finished := f.find("finished reduce")
	return finished[len(finished)-1].at.Sub(f.find("began reduce")[0].at)
}

// BenchmarkThrottledReduce compares the reduce phase with the time that the store's rate allows. It
// needs the fanfold command, and takes four minutes.
func BenchmarkThrottledReduce(b *testing.B) {
	for b.Loop() {
		f := newFleet(b)
		for _, name := range []string{"first", "second", "third"} {
			f.startHost(name, 2)
		}
		f.check(f.submit())
		b.ReportMetric(f.reducePhase().Seconds(), "reduce-s")
		b.ReportMetric(f.reducePhase().Seconds()*fleetRate/fleetReads, "x-rate-limit")
		b.ReportMetric(float64(f.reads.Load())/fleetReads, "requests/read")
	}
}
