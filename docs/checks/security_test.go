//go:build full

package checks_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// secured starts a node with TLS, and returns its address and a client's certificate directory.
func secured(t *testing.T) (address, folder string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "certs")
	ca, err := authority.Create(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []authority.Member{
		{Role: certs.Node, Name: "n1", Hosts: []string{"127.0.0.1"}},
		{Role: certs.Client, Name: "alice"},
	} {
		if folder, err = ca.Issue(m, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	return node(t, func(c *cluster.Config) { c.Certificates = filepath.Join(dir, "n1") }), folder
}

// Submitting, waiting and working each use a different kind of connection.
func TestSecurity_GoWorksByCertificates(t *testing.T) {
	address, folder := secured(t)
	t.Setenv("FANFOLD_TLS", folder)
	t.Setenv("FANFOLD_ADDR", address)
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, stop := context.WithCancel(t.Context())
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 1}})
	double := sdk.NewTask("double", func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	worker.Register(double)
	ended := make(chan error, 1)
	go func() { ended <- worker.Run(ctx) }()
	job, err := double.Submit(ctx, client, 21)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := job.Await(ctx); got != 42 || err != nil {
		t.Errorf("%d, %v", got, err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestSecurity_PythonWorksByCertificates(t *testing.T) {
	t.Parallel()
	address, folder := secured(t)
	tests := python(t, address, "-m", "unittest", "discover", "-s", "tests", "-p", "test_worker.py")
	tests.Env = append(tests.Env, "FANFOLD_TLS="+folder)
	if out, err := tests.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
