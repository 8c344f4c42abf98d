package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
)

const (
	noisyNamespace = "loud"
	floodSlots     = 64
)

// flood is one way of overloading a cluster.
type flood struct {
	name    string
	clients int
	// once submits one unit of work and waits for its last job, so that no backlog outlasts the
	// flood.
	once func(context.Context, *sdk.Client) error
}

var floods = []flood{
	{"large tasks", 8, batches(64, 16<<10)},
	{"small tasks", 8, batches(1000, 200)},
	{"uploads", 8, batches(1, 500<<10)},
	{"maps", 4, func(ctx context.Context, c *sdk.Client) error {
		job, err := mapAndFold.Submit(ctx, c, plan{N: 10_000, Bytes: 20})
		if err == nil {
			_, err = job.Await(ctx)
		}
		return err
	}},
}

func batches(n, bytes int) func(context.Context, *sdk.Client) error {
	return func(ctx context.Context, c *sdk.Client) error {
		items := make([]Item, n)
		for i := range items {
			items[i] = randomItem(bytes)
		}
		jobs, err := sdk.SubmitBatch(ctx, c, echo, items)
		if err == nil {
			_, err = jobs[n-1].Await(ctx)
		}
		return err
	}
}

// Flood runs the clients and the worker of the noisy neighbor in the neighbours workload. When ctx
// is done, it finishes the work in progress and returns.
func Flood(ctx context.Context, name string, addresses []string, certificates string) (err error) {
	at := slices.IndexFunc(floods, func(f flood) bool { return f.name == name })
	if at < 0 {
		return fmt.Errorf("unknown flood %q", name)
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopTimeout, end) })()
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Namespace: noisyNamespace, Certificates: certificates})
	if err != nil {
		return err
	}
	noisy := newTenant(life, client, floodSlots)
	defer func() { err = errors.Join(err, noisy.end()) }()
	group, inner := errgroup.WithContext(life)
	for range floods[at].clients {
		group.Go(func() (err error) {
			for ctx.Err() == nil && err == nil {
				err = floods[at].once(inner, client)
			}
			return err
		})
	}
	if err = group.Wait(); life.Err() != nil {
		return fmt.Errorf("the flood did not finish within %v of being stopped: it runs at the lowest CPU priority, "+
			"so measure on an idle machine", stopTimeout)
	}
	return err
}

// start runs Flood in a separate process at the lowest CPU priority. The process stands in for the
// neighbor's own machine: no cluster can protect a client from another that takes its CPU or fills
// its heap.
func (f flood) start(m *machine) (*child.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	line := []string{self, "bench", "flood", f.name, strings.Join(m.cluster.Addresses(), ","), m.certs}
	for _, last := range [][]string{{"chrt", "--idle", "0"}, {"nice", "-n", "19"}} {
		if _, err := exec.LookPath(last[0]); err == nil {
			line = append(last, line...)
			break
		}
	}
	return child.StartExecutable(line[0], "flood of "+f.name, filepath.Join(m.Dir, "flood.log"), line[1:]...)
}
