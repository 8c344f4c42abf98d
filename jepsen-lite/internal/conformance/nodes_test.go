//go:build full && unix

package conformance

import (
	"context"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// nodes is a cluster of real processes.
type nodes struct {
	t          *testing.T
	layout     []child.Node
	flags      []string
	advertised []string // the nodes' API addresses for others, if they differ from the layout
	processes  []*child.Process
	access     sdk.ClientConfig // for the suite's own clients
}

// newNodes lays out a cluster, which start then starts.
func newNodes(t *testing.T, count int, flags ...string) *nodes {
	addresses, err := child.Ports(2 * count)
	must(t, err)
	c := &nodes{t: t, layout: child.Layout(t.TempDir(), addresses), flags: flags, processes: make([]*child.Process, count)}
	c.access.Logger = slog.New(slog.DiscardHandler)
	for _, n := range c.layout {
		c.access.Addresses = append(c.access.Addresses, n.API)
	}
	return c
}

// sharedNode serves the scenarios that do not disturb their cluster.
func sharedNode(t *testing.T) *nodes { return newNodes(t, 1, "--no-giving-way").start() }

func (c *nodes) start() *nodes {
	for i := range c.layout {
		c.startNode(i)
	}
	c.leader()
	return c
}

func (c *nodes) startNode(i int) {
	cluster := child.Cluster{Executable: *fanfold, Command: []string{"server"}}
	if len(c.layout) > 1 {
		cluster.Peers = slices.Clone(c.layout)
	}
	flags := c.flags
	for n, address := range c.advertised {
		cluster.Peers[n].API = address
		if n == i {
			flags = append(slices.Clone(flags), "--api-advertise", address)
		}
	}
	p, err := cluster.Start(c.layout[i], flags...)
	must(c.t, err)
	c.processes[i] = p
	c.t.Cleanup(p.Kill)
}

// leader waits for a leader at the newest cluster version, and returns its index.
func (c *nodes) leader() (index int) {
	ctx, cancel := context.WithTimeout(c.t.Context(), *waitLimit)
	defer cancel()
	client := c.client(c.t, "")
	found := child.Poll(ctx, func() bool {
		must(c.t, child.Crashes(c.processes))
		index = -1
		_ = client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error { // an error leaves index at -1
			res, err := api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
			if err == nil && res.ClusterVersion == res.NewestVersion {
				index = slices.IndexFunc(c.layout, func(n child.Node) bool { return n.ID == res.LeaderId })
			}
			return err
		})
		return index >= 0
	})
	if !found {
		c.t.Fatalf("the cluster has no leader: %s", tail(c.layout[0].Log))
	}
	return index
}

func (c *nodes) client(t *testing.T, namespace string) *sdk.Client {
	cfg := c.access
	cfg.Namespace = namespace
	client, err := sdk.NewClient(cfg)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func (c *nodes) addresses() string { return strings.Join(c.access.Addresses, ",") }

// issueCertificates creates a CA, and returns the certificate directories of the node n1 and of a
// client.
func issueCertificates(t *testing.T) (node, client string) {
	dir := filepath.Join(t.TempDir(), "certs")
	if out, err := exec.Command(*fanfold, "tls", "init", dir, "n1=127.0.0.1", "--client", "app").CombinedOutput(); err != nil {
		t.Fatalf("tls init: %v: %s", err, out)
	}
	return filepath.Join(dir, "n1"), filepath.Join(dir, "app")
}
