package data_test

import (
	"context"
	"io/fs"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// loggingClient returns a client, and a function that returns what it has logged.
func loggingClient(t *testing.T, c *sdktest.Cluster) (*sdk.Client, func() string) {
	log, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Logger = slog.New(slog.NewTextHandler(log, nil)) })
	return c.NewClient("submitter"), func() string {
		text, _ := os.ReadFile(log.Name())
		return string(text)
	}
}

func TestPlan_FailsIfTheWorkerLacksAFileOfTheSubmitter(t *testing.T) {
	store(t)
	differing := durable.Define("differing", func(ctx context.Context, in data.Source[string]) (int64, error) {
		if len(sdk.Headers(ctx)) > 0 {
			t.Errorf("the task has the headers %v", sdk.Headers(ctx))
		}
		table, err := durable.Call(ctx, words, in)
		return table.Rows, err
	})
	for name, c := range map[string]struct {
		submitter, worker []string
		age               time.Duration // of the worker's files
		fails             bool
	}{
		"a copy":                   {[]string{"a", "b"}, []string{"a", "b"}, time.Hour, false},
		"a missing file":           {[]string{"a", "b"}, []string{"a"}, 0, true},
		"older content":            {[]string{"a"}, []string{"b"}, time.Hour, true},
		"an empty copy":            {[]string{"a"}, []string{""}, time.Hour, true},
		"a growing log":            {[]string{"a"}, []string{"a b", "c"}, 0, false},
		"only on workers":          {nil, []string{"a"}, time.Hour, false},
		"a file that was moved in": {[]string{"a"}, []string{"a", "b"}, time.Hour, false},
		"another file instead":     {[]string{"a", "b"}, []string{"a", "-", "b"}, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir, cluster := t.TempDir(), sdktest.NewCluster(t, 1)
			fill := func(contents []string, age time.Duration) {
				_ = os.Remove(dir + "/1")
				for i, text := range contents {
					path := dir + "/" + "012"[i:i+1]
					if text == "-" {
						continue
					}
					_ = os.WriteFile(path, []byte(text), 0o644)
					_ = os.Chtimes(path, time.Time{}, time.Now().Add(-age))
				}
			}
			fill(c.submitter, time.Minute)
			job, err := differing.Submit(t.Context(), cluster.Client(), data.Lines(dir))
			if err != nil {
				t.Fatal(err)
			}
			fill(c.worker, c.age)
			cluster.StartWorker(sdk.WorkerConfig{}, differing, words)
			_, err = job.Await(t.Context())
			if (err != nil) != c.fails || (c.fails && !strings.Contains(err.Error(), "missing or outdated")) {
				t.Errorf("%s: got %v, want a failure: %t", name, err, c.fails)
			}
		})
	}
}

func TestAwait_SaysWithinSecondsThatTheStoreIsNotShared(t *testing.T) {
	hookStore(t, func(context.Context, string) error { return fs.ErrNotExist })
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, words)
		client, logged := loggingClient(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		job, err := words.Submit(ctx, client, data.List("a"))
		if err == nil {
			_, err = job.Await(ctx)
		}
		if !strings.Contains(logged(), "bucket that they share, and submit the job again") {
			t.Errorf("Await returned %v, and logged %q", err, logged())
		}
	})
}

// editReasons changes the reasons in the explanations that a client receives.
func editReasons(edit func(*apiv1.Reason)) connect.UnaryInterceptorFunc {
	return func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			res, err := next(ctx, req)
			if err != nil {
				return nil, err
			}
			explanation, _ := res.Any().(*sdk.Explanation)
			for _, r := range explanation.GetReasons() {
				edit(r)
			}
			return res, nil
		}
	}
}

func TestAwait_ReportsAFailedMapperHoweverItIsWorded(t *testing.T) {
	fails := sdk.NewTask("map", func(context.Context, int) (int, error) { return 0, fs.ErrClosed })
	reword := func(r *apiv1.Reason) { r.Text = "reworded" }
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, fails)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) {
			cfg.Interceptors = []connect.Interceptor{editReasons(reword)}
		})
		client, logged := loggingClient(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		job, err := fails.Submit(ctx, client, 0)
		if err == nil {
			_, err = job.Await(ctx)
		}
		if !strings.Contains(logged(), "has failed, and will be retried") {
			t.Errorf("Await returned %v, and logged %q", err, logged())
		}
	})
}

func TestWritten_NamesTheMachineOfLocalFiles(t *testing.T) {
	store(t)
	host, _ := os.Hostname()
	if files := sdktest.Run(t, words.Written(data.AsCSV), data.List("a").To(t.TempDir())); files[0].Machine != host {
		t.Errorf("the files are %+v", files)
	}
}

func TestAwait_FailsIfTheOutputIsOnAnotherMachine(t *testing.T) {
	remote := sdk.NewTask("remote", func(_ context.Context, path string) ([]data.File, error) {
		return []data.File{{Path: path, Machine: "another-machine"}}, nil
	})
	shared := texts(t, map[string]string{"part-00000.csv": ""})
	sdktest.Run(t, remote, shared+"/part-00000.csv")
	_, err := sdktest.Try(t, remote, t.TempDir()+"/part-00000.csv")
	wantError(t, err, "is on the disk of another-machine")
}
