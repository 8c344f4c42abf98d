package embedded

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

var (
	quiet = Config{Logger: slog.New(slog.DiscardHandler)}
	task  = sdk.Declare[int, int]("double")
	// With this TTL, a test that waits for a lease to expire times out.
	longLeases = sdk.WorkerConfig{LeaseTTL: 10 * time.Minute}
)

func double(_ context.Context, n int) (int, error) { return 2 * n, nil }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func open(t testing.TB, dir string) *Node { return openWith(t, dir, quiet) }

func openWith(t testing.TB, dir string, cfg Config) *Node {
	t.Helper()
	n := must(Open(dir, cfg))
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	return n
}

func work(ctx context.Context, c *sdk.Client, fn sdk.Func[int, int]) <-chan error {
	w, ended := sdk.NewWorker(c, longLeases), make(chan error, 1)
	w.Register(task.Bind(fn))
	go func() { ended <- w.Run(ctx) }()
	return ended
}

func wantResult(t *testing.T, c *sdk.Client, id string, want int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if got, err := task.Attach(c, id).Await(ctx); got != want || err != nil {
		t.Fatalf("the result is %d (%v), want %d", got, err, want)
	}
}

func TestClose_WaitsForRunningTasks(t *testing.T) {
	t.Parallel()
	dir, started := t.TempDir(), make(chan struct{})
	first := open(t, dir)
	ended := work(t.Context(), first.Client(), func(ctx context.Context, n int) (int, error) {
		close(started)
		<-first.working.Done()
		time.Sleep(100 * time.Millisecond)
		return double(ctx, n)
	})
	job := must(task.Submit(t.Context(), first.Client(), 21))
	<-started
	if err := errors.Join(first.Close(), <-ended); err != nil || !errors.Is(first.Err(), sdk.ErrClosed) {
		t.Fatalf("Close: %v; Err: %v", err, first.Err())
	}
	wantResult(t, open(t, dir).Client(), job.ID(), 42) // it has no worker
}

const victimVariable = "EMBEDDED_TEST_DIRECTORY"

// TestMain doubles as an application whose four tasks never end. It prints their jobs' IDs.
func TestMain(m *testing.M) {
	dir := os.Getenv(victimVariable)
	if dir == "" {
		os.Exit(m.Run())
	}
	client := must(Open(dir, quiet)).Client()
	work(context.Background(), client, func(ctx context.Context, _ int) (int, error) {
		fmt.Println(sdk.Info(ctx).Job)
		select {}
	})
	must(sdk.SubmitBatch(context.Background(), client, task, []int{21, 21, 21, 21}))
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// killed runs that application in dir, calls meanwhile, and kills it.
func killed(t *testing.T, dir string, meanwhile func(pid int)) (jobs []string) {
	victim := exec.CommandContext(t.Context(), os.Args[0])
	victim.Env, victim.Stderr = append(os.Environ(), victimVariable+"="+dir), os.Stderr
	defer must(victim.StdinPipe()).Close()
	out := bufio.NewReader(must(victim.StdoutPipe()))
	must(0, victim.Start())
	for range 4 {
		jobs = append(jobs, strings.TrimSpace(must(out.ReadString('\n'))))
	}
	meanwhile(victim.Process.Pid)
	must(0, victim.Process.Kill())
	_ = victim.Wait()
	return jobs
}

func TestOpen_ResumesTheTasksOfAKilledProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	jobs := killed(t, dir, func(pid int) {
		if _, err := Open(dir, quiet); !errors.Is(err, cluster.ErrInUse) {
			t.Errorf("a second process gets %v", err)
		}
		for _, fd := range must(filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))) {
			if target, _ := os.Readlink(fd); strings.HasPrefix(target, "socket:") && filepath.Base(fd) != "2" {
				t.Errorf("the process has a %s", target)
			}
		}
	})
	n := open(t, dir)
	work(t.Context(), n.Client(), double)
	for _, id := range jobs {
		wantResult(t, n.Client(), id, 42)
	}
}

func server(t testing.TB, id, dir string, join ...string) (n *cluster.Node, address string) {
	return serverWith(t, cluster.Config{NodeID: id, DataDir: dir, Join: join})
}

func serverWith(t testing.TB, cfg cluster.Config) (n *cluster.Node, address string) {
	cfg.APIAddress, cfg.RaftAddress = noAddress, noAddress
	cfg.Logger = quiet.Logger
	// The default would end the test binary, and the quiet logger would hide why.
	cfg.OnFatal = func(err *cluster.ExitError) { panic(err) }
	n = must(cluster.Open(cfg))
	go n.Run(context.Background())
	t.Cleanup(func() { _ = n.Close() })
	_, address, _ = strings.Cut(n.Status().Advertised, "/")
	return n, address
}

func TestDirectory_GrowsIntoAClusterWithJobsInFlight(t *testing.T) {
	t.Parallel()
	dir, started := t.TempDir(), make(chan struct{})
	n := open(t, dir)
	w := sdk.NewWorker(n.Client(), sdk.WorkerConfig{Slots: 1, DrainTimeout: 200 * time.Millisecond})
	w.Register(task.Bind(func(ctx context.Context, _ int) (int, error) {
		close(started)
		<-ctx.Done()
		return 0, ctx.Err()
	}))
	go w.Run(t.Context())
	jobs := must(sdk.SubmitBatch(t.Context(), n.Client(), task, []int{0, 1, 2}))
	<-started
	must(0, n.Close())

	first, seed := server(t, "n1", dir)
	second, a := server(t, "n2", t.TempDir(), seed)
	_, b := server(t, "n3", t.TempDir(), seed)
	for s := second.Status(); len(s.Nodes) < 3 || !s.Nodes[1].Voter || !s.Nodes[2].Voter; s = second.Status() {
		time.Sleep(20 * time.Millisecond)
	}
	must(0, first.Close())
	client := must(sdk.NewClient(sdk.ClientConfig{Addresses: []string{a, b}}))
	defer client.Close()
	work(t.Context(), client, double)
	for i, job := range jobs {
		wantResult(t, client, job.ID(), 2*i)
	}
	if _, err := Open(dir, quiet); err == nil || !strings.Contains(err.Error(), "a cluster of 3 nodes") {
		t.Errorf("a member's directory opens with %v", err)
	}
}

func TestListen_ServesOtherClients(t *testing.T) {
	t.Parallel()
	dir, cfg := t.TempDir(), quiet
	cfg.Listen = "127.0.0.1:0"
	n := must(Open(dir, cfg))
	outside := must(sdk.NewClient(sdk.ClientConfig{Addresses: []string{n.network.address}}))
	job := must(task.Submit(t.Context(), outside, 4))
	must(0, errors.Join(outside.Close(), n.Close()))
	n = open(t, dir)
	work(t.Context(), n.Client(), double)
	wantResult(t, n.Client(), job.ID(), 8)
}

func TestDashboard_WorksUnderAnyPath(t *testing.T) {
	t.Parallel()
	worksUnderAnyPath(t, open(t, t.TempDir()))
}

func worksUnderAnyPath(t *testing.T, n *Node) {
	mux := http.NewServeMux()
	work(t.Context(), n.Client(), double)
	mux.Handle("/admin/jobs/", n.Dashboard())
	mux.Handle("/stripped/", http.StripPrefix("/stripped/", n.Dashboard()))
	site := httptest.NewServer(mux)
	defer site.Close()
	for _, root := range []string{site.URL + "/admin/jobs/", site.URL + "/stripped/"} {
		browser := &http.Client{Jar: must(cookiejar.New(nil))}
		for path, want := range map[string]int{"": 200, "ui/assets/style.css": 200, "backup": 404, "ui/%2e%2e/backup": 404, "debug/pprof/heap": 404} {
			res := must(browser.Get(root + path))
			if res.Body.Close(); res.StatusCode != want {
				t.Errorf("%s%s: %s", root, path, res.Status)
			}
		}
		page := must(io.ReadAll(must(browser.Get(root + "ui/form?do=task.run")).Body))
		token := regexp.MustCompile(`name="token" value="(.*?)"`).FindSubmatch(page)[1]
		res := must(browser.PostForm(root+"ui/do", url.Values{
			"token": {string(token)}, "do": {"task.run"}, "name": {"double"}, "input": {"3"},
			"force": {"true"}, // the worker may not have registered yet
		}))
		res.Body.Close()
		wantResult(t, n.Client(), res.Request.URL.Query().Get("id"), 6)
		defer must(browser.Get(root + "ui/jobs?live")).Body.Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := site.Config.Shutdown(ctx); err != nil {
		t.Errorf("open pages hold up the shutdown: %v", err)
	}
}

func TestErr_AFatalErrorStopsTheNodeAndNotTheProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := must(Open(dir, quiet))
	ended := work(t.Context(), n.Client(), double)
	wantResult(t, n.Client(), must(task.Submit(t.Context(), n.Client(), 1)).ID(), 2)
	must(0, os.Rename(dir, filepath.Join(t.TempDir(), "gone")))
	go n.node.Machine().Flush()
	for _, err := range []error{<-ended, n.Err(), n.Close()} {
		if exit, ok := errors.AsType[*cluster.ExitError](err); !ok || exit.Code != cluster.ExitStateStore {
			t.Errorf("got %v", err)
		}
	}
}

func resume(t *testing.T, dir string) {
	confirm := func(*apiv1.ResumeClusterResponse) error { return nil }
	must(0, cluster.ResumeStopped(t.Context(), dir, quiet.Logger, confirm))
}

func TestBackup_RestoresIntoADirectoryThatOpens(t *testing.T) {
	t.Parallel()
	n, dir := open(t, t.TempDir()), t.TempDir()
	job := must(task.Submit(t.Context(), n.Client(), 5))
	var file bytes.Buffer
	must(0, n.Backup(&file))
	_, snapshot, err := backup.NewReader(&file, nil)
	must(cluster.Restore{NodeID: "n1", DataDir: dir, Logger: quiet.Logger}.Run(must(snapshot, err)))
	if _, err := Open(dir, quiet); err == nil || !strings.Contains(err.Error(), "fanfold cluster resume --data "+dir) {
		t.Fatalf("Open returned %v, want an error with the command that resumes it", err)
	}
	resume(t, dir)
	n = open(t, dir)
	work(t.Context(), n.Client(), double)
	wantResult(t, n.Client(), job.ID(), 10)
}
