package child

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Node is the identity, files and addresses of one node. They stay the same across restarts.
type Node struct {
	ID   string
	Name string // of the process, in error messages
	Data string // data directory
	Log  string // file that receives the output

	// API and Raft are the addresses at which clients and peers reach the node.
	API, Raft string
	// ListenAPI and ListenRaft are the addresses that the node binds, if a relay is in front of it.
	// They default to API and Raft.
	ListenAPI, ListenRaft string
}

// NewNode returns a node that keeps its data directory and its log file in dir.
func NewNode(dir, id, api, raft string) Node {
	data := filepath.Join(dir, id)
	return Node{ID: id, Name: "node " + id, Data: data, Log: data + ".log", API: api, Raft: raft}
}

// Layout returns the nodes n1, n2 and so on in dir. addresses holds the API address and the Raft
// address of each node in turn.
func Layout(dir string, addresses []string) []Node {
	nodes := make([]Node, len(addresses)/2)
	for i := range nodes {
		nodes[i] = NewNode(dir, "n"+strconv.Itoa(i+1), addresses[2*i], addresses[2*i+1])
	}
	return nodes
}

// Cluster describes how to start the node processes of a local cluster. It holds no state: the
// caller keeps the processes.
type Cluster struct {
	// Executable is the binary of the nodes. It defaults to the running one.
	Executable string
	// Command holds the arguments before the flags, and ends with the subcommand that runs a node.
	Command []string
	// Peers are the nodes that bootstrap the cluster. Leave it empty to start a node that joins.
	Peers []Node
}

// Args returns the arguments that start n, followed by flags.
func (c Cluster) Args(n Node, flags ...string) []string {
	args := slices.Concat(c.Command, []string{
		"--id", n.ID, "--data", n.Data, "--api", cmp.Or(n.ListenAPI, n.API), "--raft", cmp.Or(n.ListenRaft, n.Raft),
	})
	if len(c.Peers) > 0 {
		var peers []string
		for _, p := range c.Peers {
			peers = append(peers, p.ID+"="+p.Raft+"/"+p.API)
		}
		args = append(args, "--peers", strings.Join(peers, ","))
	}
	return append(args, flags...)
}

// Start starts a process for n with additional flags.
func (c Cluster) Start(n Node, flags ...string) (*Process, error) {
	if c.Executable == "" {
		return Start(n.Name, n.Log, c.Args(n, flags...)...)
	}
	return StartExecutable(c.Executable, n.Name, n.Log, c.Args(n, flags...)...)
}

// Poll calls done at once and then every 20 ms, until it returns true or ctx is done. It reports
// whether done returned true.
func Poll(ctx context.Context, done func() bool) bool {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
	}
	return true
}

// Crashes joins the errors of the processes that exited unexpectedly. It skips nil processes.
func Crashes(processes []*Process) error {
	var all []error
	for _, p := range processes {
		if p != nil {
			all = append(all, p.Crashed())
		}
	}
	return errors.Join(all...)
}

// DirSize returns the total size of the files under dir, in bytes. It skips files that are deleted
// while it runs.
func DirSize(dir string) (size int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil
		}
		if info, err := d.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}
