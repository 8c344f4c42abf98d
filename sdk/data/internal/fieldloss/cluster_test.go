package fieldloss_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// cluster has a store of its own, and a client whose log the test reads.
type cluster struct {
	*sdktest.Cluster
	t      *testing.T
	client *sdk.Client
	worker *sdktest.Worker

	mu  sync.Mutex
	log strings.Builder
}

func withCluster(t *testing.T, test func(t *testing.T, c *cluster)) {
	t.Setenv(data.AddressVariable, t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: sdktest.NewCluster(t, 1), t: t}
		var first sync.Once // workers' clients come later
		c.ConfigureClients(func(cfg *sdk.ClientConfig) {
			first.Do(func() { cfg.Logger = slog.New(slog.NewTextHandler(c, nil)) })
		})
		c.client = c.NewClient("submitter")
		test(t, c)
	})
}

func (c *cluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

// logged returns what the client has logged since the last call.
func (c *cluster) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.log.Reset()
	return c.log.String()
}

// deploy replaces the worker.
func (c *cluster) deploy(units ...sdk.Registrable) {
	if c.worker != nil {
		c.worker.Stop()
	}
	c.worker = c.StartWorker(sdk.WorkerConfig{Slots: 4}, units...)
}

func (c *cluster) file(name, text string) string {
	path := filepath.Join(c.t.TempDir(), name)
	must(0, os.MkdirAll(filepath.Dir(path), 0o755))
	return must(path, os.WriteFile(path, []byte(text), 0o644))
}

// wantLogged checks that the log has exactly one line for each text.
func (c *cluster) wantLogged(texts ...string) {
	c.t.Helper()
	log := c.logged()
	ok := strings.Count(log, "\n") == len(texts)
	for _, text := range texts {
		ok = ok && strings.Contains(log, text)
	}
	if !ok {
		c.t.Errorf("the log has\n%swant %q", log, texts)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func run[In, Out any](c *cluster, w sdk.Submittable[In, Out], in In) (out Out, _ error) {
	job, err := w.Submit(c.t.Context(), c.client, in)
	if err != nil {
		return out, err
	}
	return job.Await(c.t.Context())
}

// rows returns the rows of a table as text, or else an error's.
func rows[K comparable, V any](table data.Table[K, V], err error) string {
	if err != nil {
		return err.Error()
	}
	var all []data.Row[K, V]
	for row, err := range table.All(context.Background()) {
		if err != nil {
			return err.Error()
		}
		all = append(all, row)
	}
	return fmt.Sprint(all)
}

func wantText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}
