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
	loudNamespace = "loud"
	floodSlots    = 64
)

// flood is a way to bring a cluster more work than it can do.
type flood struct {
	name    string
	clients int
	// once brings some work and waits until its last part is done, so that no backlog outlasts the flood.
	once func(context.Context, *sdk.Client) error
}

var floods = []flood{
	{"large tasks", 8, bulks(64, 16<<10)},
	{"small tasks", 8, bulks(1000, 200)},
	{"uploads", 8, bulks(1, 500<<10)},
	{"maps", 4, func(ctx context.Context, c *sdk.Client) error {
		job, err := mapAndFold.Submit(ctx, c, plan{N: 10_000, Bytes: 20})
		if err == nil {
			_, err = job.Await(ctx)
		}
		return err
	}},
}

func bulks(n, bytes int) func(context.Context, *sdk.Client) error {
	return func(ctx context.Context, c *sdk.Client) error {
		items := make([]Item, n)
		for i := range items {
			items[i] = noisy(bytes)
		}
		jobs, err := sdk.SubmitBatch(ctx, c, echo, items)
		if err == nil {
			_, err = jobs[n-1].Await(ctx)
		}
		return err
	}
}

// Flood is the loud namespace of the workload neighbours, clients and worker. When ctx ends it finishes what it has begun.
func Flood(ctx context.Context, name string, addresses []string, certificates string) (err error) {
	at := slices.IndexFunc(floods, func(f flood) bool { return f.name == name })
	if at < 0 {
		return fmt.Errorf("unknown flood %q", name)
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopPatience, end) })()
	client, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Namespace: loudNamespace, Certificates: certificates})
	if err != nil {
		return err
	}
	loud := newTenant(life, client, floodSlots)
	defer func() { err = errors.Join(err, loud.end()) }()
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
			"so measure on an idle machine", stopPatience)
	}
	return err
}

// start runs Flood in a process of its own. That stands for the neighbour's machine, so it gets the processors last: no cluster can
// protect a client from another that takes its processors or fills its heap.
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
