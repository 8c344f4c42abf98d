// Package testcluster is the test cluster of a run: its node and worker processes, and the
// fault-injecting network between them and the clients.
package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/canaryclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Client is the host that all clients of the run are on.
const Client = "client"

// Config configures a site.
type Config struct {
	Dir            string
	Nodes, Workers int
	Spares         int // slots for nodes that join later
	// NonVoter adds a node that stays a non-voter. No fault targets it, so both sides of a partition
	// reach it.
	NonVoter bool
	// Addresses are the API and Raft address of each node in turn. Default: free ports.
	Addresses []string
	// Command starts a process of the run: an executable and the arguments before the sub-command.
	Command []string
	// NodeCommand, if set, starts the nodes instead of Command.
	NodeCommand []string
	// WorkerCommand, if set, starts the workers instead of Command.
	WorkerCommand []string
	// OlderCommand, if set, is an older release with which all nodes start.
	OlderCommand []string
	// OlderWorkers makes every second worker run OlderCommand for the whole run.
	OlderWorkers bool
	// Breakable is set if the nodes' binary has fault injection (see package faultclient).
	Breakable bool
	// Secure enables mutual TLS and token authentication.
	Secure bool
	// Proxy puts all clients and workers behind one HTTP load balancer.
	Proxy bool
	// NodeArgs and WorkerArgs are added to the command lines.
	NodeArgs, WorkerArgs []string
}

// Site is a test cluster. It is not safe for concurrent use, except where a method says so.
type Site struct {
	Net      *netem.Network
	Nodes    []*Node
	Workers  []*Worker
	Spares   []*Spare
	NonVoter *Spare   // nil unless Config.NonVoter is set
	Formers  []Former // nodes that were in Spares, and have left
	Damaged  []string // directories of the logs that KeepLog copied
	// Observer is nil until Observe is called.
	Observer *canaryclient.Observer
	cfg      Config
	doors    netem.Doors // the clients' routing table
	direct   *sdk.Client // bypasses the fault-injecting network
	proxy    *proxy      // nil unless Config.Proxy is set
	secrets  *secrets    // nil unless Config.Secure is set
}

// Node is one of the initial members. Its ID, files and addresses stay the same across restarts.
type Node struct {
	ID, Data, API, Raft, Log string
	Archive                  string         // directory for compacted log entries
	Vitals                   string         // file of resource usage samples
	Faults                   string         // address for fault orders; "" unless Config.Breakable is set
	Process                  *child.Process // nil before the first start
	Starts                   int
	Older                    bool // it is started with Config.OlderCommand

	disk atomic.Int64
}

// Disk counts how often the node's disk was replaced or damaged. It is safe for concurrent use.
func (n *Node) Disk() int { return int(n.disk.Load()) }

// Worker is a worker whose ID and log file stay the same across restarts.
type Worker struct {
	ID, Log   string
	Process   *child.Process
	Processes []*child.Process // all that it has had, including Process
	Starts    int
	Older     bool // it runs Config.OlderCommand
}

// New lays out a site and starts nothing.
func New(cfg Config) (*Site, error) {
	ports, err := child.Ports(3*cfg.Nodes + 2*cfg.Spares + 2)
	if err != nil {
		return nil, err
	}
	copy(ports, cfg.Addresses)
	if cfg.NodeCommand == nil {
		cfg.NodeCommand = cfg.Command
	}
	if cfg.WorkerCommand == nil {
		cfg.WorkerCommand = cfg.Command
	}
	s := &Site{Net: netem.New(), cfg: cfg}
	for i, n := range child.Layout(cfg.Dir, ports[:2*cfg.Nodes]) {
		s.Nodes = append(s.Nodes, &Node{
			ID: n.ID, Data: n.Data, API: n.API, Raft: n.Raft, Log: n.Log,
			Archive: n.Data + "-cut", Vitals: n.Data + "-vitals.jsonl", Older: cfg.OlderCommand != nil,
		})
		if cfg.Breakable {
			s.Nodes[i].Faults = ports[2*cfg.Nodes+i]
		}
	}
	for i := range cfg.Spares {
		place := "x" + strconv.Itoa(i+1)
		at := ports[3*cfg.Nodes+2*i:]
		s.Spares = append(s.Spares, &Spare{Place: place, API: at[0], Raft: at[1], log: filepath.Join(cfg.Dir, place+".log")})
	}
	if cfg.NonVoter {
		at := ports[len(ports)-2:]
		s.NonVoter = &Spare{Place: nonVoterPlace, API: at[0], Raft: at[1], log: filepath.Join(cfg.Dir, nonVoterPlace+".log")}
		s.cfg.NodeArgs = append(slices.Clone(cfg.NodeArgs), "--non-voters", nonVoterPlace+".1")
	}
	for i := range cfg.Workers {
		id := "w" + strconv.Itoa(i+1)
		s.Workers = append(s.Workers, &Worker{ID: id, Log: filepath.Join(cfg.Dir, id+".log"), Older: cfg.OlderWorkers && i%2 == 1})
	}
	if s.doors, err = s.doorsOf(Client); err != nil {
		return nil, err
	}
	if cfg.Secure {
		if s.secrets, err = s.newSecrets(); err != nil {
			return nil, err
		}
	}
	if cfg.Proxy {
		if s.proxy, err = s.newProxy(); err != nil {
			return nil, err
		}
	}
	s.direct, err = sdk.NewClient(s.secrets.client(sdk.ClientConfig{Addresses: s.Addresses()}))
	return s, err
}

// doorsOf starts the proxies through which a host reaches the nodes, and returns its routing table.
func (s *Site) doorsOf(host string) (netem.Doors, error) {
	doors := netem.Doors{}
	open := func(to string, addresses ...string) error {
		if to == host {
			return nil
		}
		for _, address := range addresses {
			door, err := s.Net.Door(host, to, address)
			if err != nil {
				return err
			}
			doors[address] = door
		}
		return nil
	}
	for _, n := range s.Nodes {
		if err := open(n.ID, n.API, n.Raft); err != nil {
			return nil, err
		}
	}
	for _, p := range s.slots() {
		if err := open(p.Place, p.API, p.Raft); err != nil {
			return nil, err
		}
	}
	return doors, nil
}

// Addresses are the API addresses of the nodes.
func (s *Site) Addresses() []string {
	var all []string
	for _, n := range s.Nodes {
		all = append(all, n.API)
	}
	return all
}

// NewClient returns a client that connects through the fault-injecting network. It logs nothing:
// the SDK's advice is about the workloads, which take risks on purpose, and they record each error.
func (s *Site) NewClient() (*sdk.Client, error) {
	addresses, doors, err := s.entrance(Client)
	if err != nil {
		return nil, err
	}
	config := s.quietClient(addresses, doors.DialContext)
	if s.proxy != nil {
		config.Certificates = "" // the proxy terminates TLS
	}
	return sdk.NewClient(config)
}

// StartNode starts or restarts a node's process. more holds extra arguments for this start only.
func (s *Site) StartNode(n *Node, more ...string) error {
	doors, err := s.doorsOf(n.ID)
	if err != nil {
		return err
	}
	args := append([]string{"--doors", doors.String(), "--archive", n.Archive, "--vitals", n.Vitals}, s.cfg.NodeArgs...)
	args = append(args, s.secrets.node(n.ID)...)
	if n.Faults != "" {
		args = append(args, "--"+faultclient.ListenFlag, n.Faults)
	}
	command := s.cfg.NodeCommand
	if n.Older {
		command = s.cfg.OlderCommand
	}
	n.Process, err = launcher(command, s.Nodes).Start(n.spec(), append(args, more...)...)
	n.Starts++
	return err
}

// launcher returns a launcher that runs the node subcommand of command.
func launcher(command []string, peers []*Node) child.Cluster {
	c := child.Cluster{Executable: command[0], Command: slices.Concat(command[1:], []string{"node"})}
	for _, n := range peers {
		c.Peers = append(c.Peers, n.spec())
	}
	return c
}

func (n *Node) spec() child.Node {
	return child.Node{ID: n.ID, Name: "node " + n.ID, Data: n.Data, Log: n.Log, API: n.API, Raft: n.Raft}
}

// LostPart records that the node's disk was damaged, so that the checkers allow it to restart with
// less data.
func (n *Node) LostPart() { n.disk.Add(1) }

// KeepLog copies a stopped node's damaged log. The checkers verify that every readable entry in it
// matches the committed log.
func (s *Site) KeepLog(n *Node) error {
	dir := filepath.Join(s.cfg.Dir, fmt.Sprintf("%s-damaged-%d", n.ID, len(s.Damaged)+1))
	s.Damaged = append(s.Damaged, dir)
	return os.CopyFS(filepath.Join(dir, "raft"), os.DirFS(filepath.Join(n.Data, "raft")))
}

// ReplaceDisk deletes a stopped node's data. When restarted, the node rejoins the cluster.
func (s *Site) ReplaceDisk(n *Node) error {
	n.disk.Add(1)
	return os.RemoveAll(n.Data)
}

// StartWorker starts the process of a worker.
func (s *Site) StartWorker(w *Worker) error {
	addresses, doors, err := s.entrance(w.ID)
	if err != nil {
		return err
	}
	args := append([]string{"worker", "--name", w.ID, "--addresses", strings.Join(addresses, ","), "--doors", doors.String()}, s.cfg.WorkerArgs...)
	args = append(args, s.secrets.worker(s.proxy != nil)...)
	command := s.cfg.WorkerCommand
	if w.Older {
		command = s.cfg.OlderCommand
	}
	w.Process, err = child.StartExecutable(command[0], "worker "+w.ID, w.Log, slices.Concat(command[1:], args)...)
	w.Starts++
	if err == nil {
		w.Processes = append(w.Processes, w.Process)
	}
	return err
}

// Start starts everything and waits for a leader.
func (s *Site) Start(ctx context.Context) error {
	for _, n := range s.Nodes {
		if err := s.StartNode(n); err != nil {
			return err
		}
	}
	if _, err := s.AwaitLeader(ctx); err != nil {
		return err
	}
	if err := s.secrets.requireTokens(ctx, s.direct); err != nil {
		return err
	}
	if err := s.startNonVoter(ctx); err != nil {
		return err
	}
	for _, w := range s.Workers {
		if err := s.StartWorker(w); err != nil {
			return err
		}
	}
	return nil
}

// Status returns one node's view of the cluster, bypassing network faults. It is safe for
// concurrent use.
func (s *Site) Status(ctx context.Context, n *Node) (*apiv1.ClusterStatusResponse, error) {
	api, err := s.API(n)
	if err != nil {
		return nil, err
	}
	return api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
}

// API returns a client for one node that bypasses network faults.
func (s *Site) API(n *Node) (apiv1connect.FanfoldClient, error) { return s.direct.At(n.API) }

// Leader returns the node that claims to lead, or nil. If several do, the highest term wins.
func (s *Site) Leader(ctx context.Context) *Node {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var leader *Node
	var term uint64
	for _, n := range s.Nodes {
		if n.Process == nil || !n.Process.Running() {
			continue
		}
		if st, err := s.Status(ctx, n); err == nil && st.GetLeaderId() == n.ID && st.GetTerm() > term {
			leader, term = n, st.GetTerm()
		}
	}
	return leader
}

// AwaitLeader waits until one of s.Nodes leads. A leader that a workload has added is asked to
// transfer leadership, because nemeses target only s.Nodes.
func (s *Site) AwaitLeader(ctx context.Context) (*Node, error) {
	var leader *Node
	found := child.Poll(ctx, func() bool {
		leader = s.Leader(ctx)
		if leader == nil {
			s.reclaimLeadership(ctx)
		}
		return leader != nil
	})
	if !found {
		return nil, fmt.Errorf("none of the initial nodes is the leader: see the logs in %s", s.cfg.Dir)
	}
	return leader, nil
}

// reclaimLeadership asks a leader outside s.Nodes to transfer leadership to one of them. It ignores
// failures, because the caller polls.
func (s *Site) reclaimLeadership(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, n := range s.Nodes {
		if n.Process == nil || !n.Process.Running() {
			continue
		}
		st, err := s.Status(ctx, n)
		if err != nil || st.GetLeaderId() == "" || st.GetLeaderAddress() == "" ||
			slices.ContainsFunc(s.Nodes, func(o *Node) bool { return o.ID == st.GetLeaderId() }) {
			continue
		}
		if api, err := s.direct.At(st.GetLeaderAddress()); err == nil {
			_, _ = api.TransferLeadership(ctx, &apiv1.TransferLeadershipRequest{To: n.ID})
		}
		return
	}
}

// Hosts returns the host names of the nodes, the workers and the clients.
func (s *Site) Hosts() (all []string) {
	for _, n := range s.Nodes {
		all = append(all, n.ID)
	}
	for _, w := range s.Workers {
		all = append(all, w.ID)
	}
	return append(all, Client)
}

// StopWorkers stops all workers gracefully, so that they release their tasks.
func (s *Site) StopWorkers(ctx context.Context) error {
	var all []*child.Process
	for _, w := range s.Workers {
		all = append(all, w.Process)
	}
	return child.StopAll(ctx, all)
}

// StopNodes stops all nodes gracefully.
func (s *Site) StopNodes(ctx context.Context) error {
	var all []*child.Process
	for _, n := range s.Nodes {
		all = append(all, n.Process)
	}
	return child.StopAll(ctx, all)
}

// Close kills the remaining processes and closes the network.
func (s *Site) Close() error {
	for _, n := range s.Nodes {
		if n.Process != nil && n.Process.Running() {
			n.Process.Kill()
		}
	}
	for _, w := range s.Workers {
		if w.Process != nil && w.Process.Running() {
			w.Process.Kill()
		}
	}
	s.closeSpares()
	_ = s.proxy.close() // the run is over
	err := s.direct.Close()
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	return errors.Join(err, s.Net.Close())
}
