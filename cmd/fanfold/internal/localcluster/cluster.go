// Package localcluster runs a Fanfold cluster on this machine. Each node is a child process that
// runs the server command.
package localcluster

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/jepsen-lite/child"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Node is a member of the cluster. Its ID, directory and addresses stay the same across restarts.
type Node struct {
	ID      string         `json:"id"`
	Data    string         `json:"-"`
	API     string         `json:"api"`
	Raft    string         `json:"raft"`
	Process *child.Process `json:"-"` // nil before the first start

	listenAPI, listenRaft string // bind addresses, if API and Raft point to a relay
	certificates          string // certificate directory; "" disables TLS
}

// Cluster is a set of nodes on this machine. It is used by one goroutine at a time.
type Cluster struct {
	Nodes []*Node
	// Args are added to every node's command line.
	Args []string
	// Executable is the binary of the nodes. It defaults to the running one.
	Executable string

	dir    string
	remote *apiclient.Client
}

// NewCluster lays out n nodes below dir on free ports and starts none. firstAPI, if free, is the
// API address of the first node ("" for any).
func NewCluster(dir string, n int, firstAPI string) (*Cluster, error) {
	ports, err := child.Ports(2 * n)
	if err != nil {
		return nil, err
	}
	if firstAPI != "" && child.Free(firstAPI) {
		ports[0] = firstAPI
	}
	return newCluster(dir, layout(ports)), nil
}

// At is like NewCluster, but gives each node two consecutive ports, starting at first.
func At(dir string, n, first int) *Cluster {
	var addresses []string
	for port := first; port < first+2*n; port++ {
		addresses = append(addresses, net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	}
	return newCluster(dir, layout(addresses))
}

// layout returns a node for each pair of API and Raft addresses.
func layout(addresses []string) (nodes []*Node) {
	for _, n := range child.Layout("", addresses) {
		nodes = append(nodes, &Node{ID: n.ID, API: n.API, Raft: n.Raft})
	}
	return nodes
}

func newCluster(dir string, nodes []*Node) *Cluster {
	c := &Cluster{dir: dir, Nodes: nodes}
	for _, node := range nodes {
		node.Data = filepath.Join(dir, node.ID)
	}
	c.remote = apiclient.New(c.Addresses())
	return c
}

// Addresses are the API addresses of all nodes.
func (c *Cluster) Addresses() []string {
	var all []string
	for _, node := range c.Nodes {
		all = append(all, node.API)
	}
	return all
}

// Remote returns a client that can reach all nodes.
func (c *Cluster) Remote() *apiclient.Client { return c.remote }

// Command returns the command line with which a user can start the node.
func (c *Cluster) Command(node *Node) []string { return append([]string{"fanfold"}, c.args(node)...) }

func (c *Cluster) args(node *Node) []string { return c.launcher().Args(c.spec(node), c.flags(node)...) }

func (c *Cluster) launcher() child.Cluster {
	launcher := child.Cluster{Executable: c.Executable, Command: []string{"server"}}
	for _, node := range c.Nodes {
		launcher.Peers = append(launcher.Peers, c.spec(node))
	}
	return launcher
}

func (c *Cluster) spec(node *Node) child.Node {
	spec := child.NewNode(c.dir, node.ID, node.API, node.Raft)
	spec.Data = node.Data
	spec.ListenAPI, spec.ListenRaft = node.listenAPI, node.listenRaft
	return spec
}

func (c *Cluster) flags(node *Node) []string {
	if node.certificates == "" {
		return c.Args
	}
	return append([]string{"--tls", node.certificates}, c.Args...)
}

// Start starts the process of a node, on the same directory and ports as before.
func (c *Cluster) Start(node *Node) error {
	process, err := c.launcher().Start(c.spec(node), c.flags(node)...)
	if err != nil {
		return err
	}
	node.Process = process
	return nil
}

// StartAll starts every node and waits until the cluster has a leader that answers.
func (c *Cluster) StartAll(ctx context.Context) error {
	for _, node := range c.Nodes {
		if err := c.Start(node); err != nil {
			return err
		}
	}
	_, err := c.AwaitLeader(ctx)
	return err
}

// StatusAt asks the node at an API address for its own view of the cluster, once. It is safe for
// concurrent use.
func (c *Cluster) StatusAt(ctx context.Context, address string) (*apiv1.ClusterStatusResponse, error) {
	return c.remote.At(address).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
}

// Leader returns the node that says it leads, or nil.
func (c *Cluster) Leader(ctx context.Context) *Node {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, node := range c.Nodes {
		if node.Process == nil || !node.Process.Running() {
			continue
		}
		// A new cluster accepts no requests until it has an ID.
		status, err := c.StatusAt(ctx, node.API)
		if err == nil && status.GetLeaderId() == node.ID && status.GetClusterId() != "" {
			return node
		}
	}
	return nil
}

// AwaitLeader waits for a leader. It fails at once if a node has exited unexpectedly.
func (c *Cluster) AwaitLeader(ctx context.Context) (leader *Node, err error) {
	done := child.Poll(ctx, func() bool {
		leader = c.Leader(ctx)
		if leader != nil {
			return true
		}
		err = c.Crashed()
		return err != nil
	})
	if !done {
		return nil, fmt.Errorf("the cluster has no leader: see the logs in %s", c.dir)
	}
	return leader, err
}

// Crashed returns the errors of the nodes that exited unexpectedly.
func (c *Cluster) Crashed() error { return child.Crashes(c.processes()) }

// StopAll asks all running nodes to stop and waits; those that do not are killed.
func (c *Cluster) StopAll(ctx context.Context) error {
	c.remote.Close()
	return child.StopAll(ctx, c.processes())
}

func (c *Cluster) processes() []*child.Process {
	processes := make([]*child.Process, len(c.Nodes))
	for i, node := range c.Nodes {
		processes[i] = node.Process
	}
	return processes
}
