//go:build full

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"io/fs"
	"log"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/embedded"
)

var (
	monthRoot   = flag.String("month.root", "", "an empty bucket prefix for the month's input and output")
	monthDuckDB = flag.Bool("month.duckdb", false, "also read the month's output with duckdb")
	monthSeed   = flag.Uint64("month.seed", rand.Uint64(), "seed of the month's payments")
	workerNode  = flag.String("worker.node", "", "run a worker of the node at this address, and no tests")
	workerDies  = flag.String("worker.dies", "", "the step of report in which that worker is killed")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *workerNode != "" {
		log.Fatal(runWorker())
	}
	m.Run()
}

// runWorker is killed during its third task of a step, at the latest before it reports the result.
func runWorker() error {
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{*workerNode}})
	if err != nil {
		return err
	}
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	kill := func() { _ = self.Kill() }
	var tasks, duration atomic.Int64
	dies := func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		if info := sdk.Info(ctx); info.Workflow != report.Name() || info.Step != *workerDies {
			return next(ctx, input)
		}
		if tasks.Add(1) == 3 {
			time.AfterFunc(rand.N(time.Duration(duration.Load())+1), kill)
			defer kill()
		}
		began := time.Now()
		defer func() { duration.Store(int64(time.Since(began))) }()
		return next(ctx, input)
	}
	worker := sdk.NewWorker(client, sdk.WorkerConfig{
		Slots: 4, LeaseTTL: 3 * time.Second, Interceptors: []sdk.Interceptor{dies},
	})
	worker.Register(pipeline...)
	return worker.Run(context.Background())
}

// month is a node that runs the guide's pipeline, and its files.
type month struct {
	*testing.T
	client   *sdk.Client
	api      apiv1connect.FanfoldClient
	files    data.Store
	received [][]Payment
}

func (m month) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m month) write(name, text string) {
	file, err := m.files.Create(m.Context(), name)
	m.must(err)
	_, err = io.WriteString(file, text)
	m.must(errors.Join(err, file.Commit(false)))
}

// deliver writes a day's two files. The second has the given name for the field cents.
func (m month) deliver(day int, cents string) {
	payments := m.received[day]
	dir := "payments/received=" + dateOf(day)
	m.write(dir+"/a.jsonl", jsonLines(payments[:len(payments)/2]))
	m.write(dir+"/b.jsonl", strings.ReplaceAll(jsonLines(payments[len(payments)/2:]), "cents", cents))
}

func (m month) trigger(day int) string {
	id, err := m.client.TriggerSchedule(m.Context(), "daily", midnight(day+1).Add(2*time.Hour))
	m.must(err)
	return id
}

func (m month) succeed(jobs ...string) {
	m.Helper()
	for _, id := range jobs {
		_, err := Daily.Attach(m.client, id).Await(m.Context())
		m.must(err)
	}
}

// fail expects that a day's run fails and is a problem. Then it deletes the run.
func (m month) fail(day int, reason string) {
	m.Helper()
	m.awaitProblem(false)
	id := m.trigger(day)
	if _, err := Daily.Attach(m.client, id).Await(m.Context()); err == nil || !strings.Contains(err.Error(), reason) {
		m.Fatalf("day %d: got %v, want %q", day, err, reason)
	}
	m.awaitProblem(true)
	m.must(m.client.Purge(m.Context(), id))
}

// awaitProblem waits until failed runs are, or are not, in the list of problems.
func (m month) awaitProblem(want bool) {
	m.Helper()
	ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
	defer cancel()
	isFailedRun := func(p *apiv1.Problem) bool { return p.Code == "DEAD_JOBS" && strings.Contains(p.Title, "daily") }
	for range time.Tick(100 * time.Millisecond) {
		res, err := m.api.ListProblems(ctx, &apiv1.ListProblemsRequest{})
		m.must(err)
		if slices.ContainsFunc(res.Problems, isFailedRun) == want {
			return
		}
	}
}

func (m month) list(ctx context.Context) (entries []data.Entry, _ error) {
	for e, err := range m.files.List(ctx, "report/") {
		if err != nil {
			return nil, err
		}
		if !strings.Contains(e.Name, "/.") {
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// snapshot reads the report like a program that knows only _SUCCESS. It returns nil if that is
// missing, or if a file has changed meanwhile.
func (m month) snapshot(ctx context.Context) (map[string]string, error) {
	before, err := m.list(ctx)
	if len(before) == 0 || before[0].Name != "report/_SUCCESS" {
		return nil, err
	}
	files := map[string]string{}
	for _, e := range before[1:] {
		file, err := m.files.Read(ctx, e.Name, 0, -1)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(file)
		if err := errors.Join(err, file.Close()); err != nil {
			return nil, err
		}
		files[e.Name] = string(text)
	}
	if after, err := m.list(ctx); !slices.Equal(before, after) {
		return nil, err
	}
	return files, nil
}

var partPath = regexp.MustCompile(`^report/day=(.*)/region=(.*)/part-\d+\.csv$`)

// rowsOf returns a day's rows in the form of expected.
func rowsOf(files map[string]string, day int) (rows []string) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if strings.Contains(name, dateOf(day)) {
			for _, row := range strings.Fields(files[name])[1:] {
				rows = append(rows, partPath.ReplaceAllString(name, "$1,$2,")+row)
			}
		}
	}
	return rows
}

// watch checks until ctx is done that each day is a version of its input, and never an older one.
func (m month) watch(ctx context.Context) {
	var versions [monthDays + 1]int
	snapshots := 0
	for ticks := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-ticks {
		files, err := m.snapshot(context.WithoutCancel(ctx))
		if err != nil {
			m.Error(err)
		}
		if files == nil {
			continue
		}
		snapshots++
		for day := 1; day <= monthDays; day++ {
			got := rowsOf(files, day)
			for !slices.Equal(got, expected(m.received, day, versions[day])) {
				if versions[day]++; versions[day] > monthDays {
					m.Errorf("under _SUCCESS, day %d has %q", day, got)
					return
				}
			}
		}
	}
	m.Logf("%d snapshots had _SUCCESS", snapshots)
}

// wantCurrent checks that the report is that of the files up to a day.
func (m month) wantCurrent(upTo int) map[string]string {
	m.Helper()
	files, err := m.snapshot(m.Context())
	m.must(err)
	for day := 1; day <= monthDays; day++ {
		if got, want := rowsOf(files, day), expected(m.received, day, upTo); !slices.Equal(got, want) {
			m.Fatalf("after day %d, day %d has\n%q, want\n%q", upTo, day, got, want)
		}
	}
	return files
}

func (m month) backfill() {
	done, err := m.client.BackfillSchedule(m.Context(), "daily", midnight(backfillFrom+1), midnight(backfillTo+2))
	m.must(err)
	if done.Created != backfillTo-backfillFrom+1 {
		m.Fatalf("the backfill has done %+v", done)
	}
	for job, err := range m.client.List(m.Context(), sdk.JobFilter{Workflow: Daily.Name()}) {
		m.must(err)
		m.succeed(job.GetId())
	}
}

func (m month) run(day int) {
	switch day {
	case missingDay:
		m.fail(day, "received="+dateOf(day))
		m.wantCurrent(day - 1)
	case driftDay:
		m.deliver(day, "amount")
		m.fail(day, "the value is missing")
		m.wantCurrent(day - 1)
	}
	m.deliver(day, "cents")
	switch {
	case day >= backfillFrom && day < backfillTo:
		return
	case day == backfillTo:
		m.backfill()
	case day == tooLateDay:
		m.fail(day, "which no report reads")
	case day%4 == 0: // a double trigger, and an old day again
		m.succeed(m.trigger(day), m.trigger(day), m.trigger(day-3))
	default:
		m.succeed(m.trigger(day))
	}
	m.wantCurrent(day)
}

// readWithDuckDB reads a copy of the report: DuckDB would download an extension for a bucket.
func (m month) readWithDuckDB() {
	const query = `select day, region, name, cents from read_csv('report/**/*.csv', hive_partitioning = true)
		order by day, region, cents desc, name`
	duckdb := exec.Command("duckdb", "-csv", "-noheader", "-c", query)
	duckdb.Dir = in(m.T, m.wantCurrent(monthDays))
	out, err := duckdb.CombinedOutput()
	var want []string
	for day := 1; day <= monthDays; day++ {
		want = append(want, expected(m.received, day, monthDays)...)
	}
	if err != nil || !slices.Equal(strings.Fields(string(out)), want) {
		m.Errorf("DuckDB has read %s, %v", out, err)
	}
}

func TestDaily_OverAMonth(t *testing.T) {
	t.Logf("-month.seed=%d", *monthSeed)
	root := cmp.Or(*monthRoot, in(t, nil))
	m := month{T: t, received: generateMonth(rand.New(rand.NewPCG(*monthSeed, 0)))}
	ports, err := child.Ports(1)
	m.must(err)
	address := ports[0]
	node, err := embedded.Open(t.TempDir(), embedded.Config{Listen: address})
	m.must(err)
	t.Cleanup(func() { m.must(node.Close()) })
	m.client = node.Client()
	m.api = apiv1connect.NewFanfoldClient(http.DefaultClient, "http://"+address)
	m.files, err = data.Open(root)
	m.must(err)
	m.write("customers.csv", "id,name\n0,c0\n1,c1\n2,c2\n")
	m.must(scheduleDaily(t.Context(), m.client, root))
	m.must(m.client.PauseSchedule(t.Context(), "daily", "the test triggers the runs"))

	var background sync.WaitGroup
	t.Cleanup(background.Wait)
	background.Go(func() { m.watch(t.Context()) })
	var kills atomic.Int32
	for _, steps := range [][]string{{"end", "prepare", "stage", "end", "none"}, {"stage", "prepare", "end", "none"}} {
		background.Go(func() {
			for _, step := range steps {
				worker := exec.CommandContext(t.Context(), os.Args[0], "-worker.node="+address, "-worker.dies="+step)
				_ = worker.Run() // it is always killed
				kills.Add(1)
			}
		})
	}
	for day := 1; day <= monthDays; day++ {
		m.run(day)
	}
	if t.Logf("%d workers were killed", kills.Load()); kills.Load() < 3 {
		t.Error("that is too few")
	}
	if *monthDuckDB {
		m.readWithDuckDB()
	}
}
