package localcluster

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// nodesFile stores the nodes' addresses. A restarted cluster must reuse them, because its members
// look for each other there.
const nodesFile = "nodes.json"

// Lasting is like NewCluster for a persistent directory: it saves the addresses on first use and
// reuses them later. api and raft, if not empty, are the addresses of the first node.
func Lasting(dir string, n int, firstAPI, api, raft string) (*Cluster, error) {
	if Single(dir) {
		return nil, exit.With(exit.Conflict, "start it with --nodes 1, or choose another --data directory",
			fmt.Errorf("%s contains the data of a single node", dir))
	}
	file := filepath.Join(dir, nodesFile)
	if !Several(dir) {
		return createPersistent(dir, n, firstAPI, api, raft, file)
	}
	kept, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var nodes []*Node
	if err := json.Unmarshal(kept, &nodes); err != nil || len(nodes) == 0 {
		return nil, exit.With(exit.Corruption, "choose another --data directory", fmt.Errorf("cannot read the node addresses from %s: %w", file, err))
	}
	first := nodes[0]
	if len(nodes) != n || (api != "" && api != first.API) || (raft != "" && raft != first.Raft) {
		return nil, exit.With(exit.Conflict, "start it with its original flags, or choose another --data directory",
			fmt.Errorf("%s contains a cluster of %d nodes, whose first node has --api %s --raft %s", dir, len(nodes), first.API, first.Raft))
	}
	return newCluster(dir, nodes), nil
}

// createPersistent lays out a new cluster and saves its addresses in file.
func createPersistent(dir string, n int, firstAPI, api, raft, file string) (*Cluster, error) {
	if err := checkReplaceable(file); err != nil {
		return nil, err
	}
	c, err := NewCluster(dir, n, firstAPI)
	if err != nil {
		return nil, err
	}
	first := c.Nodes[0]
	first.API = cmp.Or(api, first.API)
	first.Raft = cmp.Or(raft, first.Raft)
	if api != "" || first.API == firstAPI {
		useNextPorts(c.Nodes)
	}
	kept, err := encodeNodes(c.Nodes)
	if err != nil {
		return nil, err
	}
	return newCluster(dir, c.Nodes), os.WriteFile(file, kept, 0o644)
}

// maxNodesFileBytes is far more than the addresses of five nodes take.
const maxNodesFileBytes = 64 << 10

// checkReplaceable fails unless file is missing, or is left from a cluster that never started.
func checkReplaceable(file string) error {
	info, err := os.Lstat(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if info.Mode().IsRegular() && info.Size() <= maxNodesFileBytes {
		content, err := os.ReadFile(file)
		if err != nil || len(content) == 0 || isNodesFile(content) { // a crash can leave it empty
			return err
		}
	}
	return exit.With(exit.Conflict, "move it away, or choose another --data directory",
		fmt.Errorf("%s was not written by fanfold dev, and would be overwritten", file))
}

// isNodesFile reports whether content is exactly what createPersistent writes for some addresses.
func isNodesFile(content []byte) bool {
	var nodes []*Node
	if json.Unmarshal(content, &nodes) != nil || len(nodes) == 0 || nodes[0] == nil || nodes[0].ID != "n1" {
		return false
	}
	written, err := encodeNodes(nodes)
	return err == nil && bytes.Equal(written, content)
}

func encodeNodes(nodes []*Node) ([]byte, error) { return json.MarshalIndent(nodes, "", "  ") }

// Single reports whether dir is the data directory of a single node.
func Single(dir string) bool { return exists(dir, "node.json") }

// Several reports whether dir holds the data of a multi-node cluster that has run before.
func Several(dir string) bool { return exists(dir, nodesFile) && exists(dir, "n1", "node.json") }

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// useNextPorts gives the nodes every second port after the first node's, where it is free, so that
// the same FANFOLD_ADDR serves every run. They stay on loopback, whatever host the first one has.
func useNextPorts(nodes []*Node) {
	first := portOf(nodes[0].API)
	for i := 1; i < len(nodes) && first != 0; i++ {
		port := first + 2*i
		next := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		usesPort := func(n *Node) bool { return portOf(n.API) == port || portOf(n.Raft) == port }
		if !slices.ContainsFunc(nodes, usesPort) && child.Free(next) { // no node listens yet
			nodes[i].API = next
		}
	}
}

// portOf returns the port of an address, or 0 if it is not a number.
func portOf(address string) int {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	return port
}
