package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
)

const (
	nodeCount = 3
	// survivor is the node that is never killed. A restart would hide a slow leak.
	survivor = nodeCount - 1
	// leadTime is how long a node leads before it is killed.
	leadTime = 2 * time.Second
	// downTime is how long a killed leader stays down: longer than an election.
	downTime = 3 * time.Second
)

// cluster is three processes of the fanfold binary.
type cluster struct {
	launcher child.Cluster
	api      []string // API address of each node
	throttle bool

	mu        sync.Mutex // guards what follows
	processes [nodeCount]*child.Process
	kills     int
}

func nodeID(i int) string { return fmt.Sprintf("n%d", i+1) }

// startCluster returns a cluster that must be stopped, even with an error.
func startCluster(cfg config) (*cluster, error) {
	c := &cluster{launcher: child.Cluster{Executable: cfg.binary, Command: []string{"server"}}, throttle: cfg.throttle}
	addresses, err := addressesFrom(cfg.port)
	if err != nil {
		return c, err
	}
	c.api = addresses[:nodeCount]
	for i, raft := range addresses[nodeCount:] {
		node := child.NewNode(cfg.out, nodeID(i), c.api[i], raft)
		node.Name = node.ID
		c.launcher.Peers = append(c.launcher.Peers, node)
	}
	for i := range nodeCount {
		err = errors.Join(err, c.start(i))
	}
	return c, err
}

func addressesFrom(port int) (all []string, err error) {
	if port == 0 {
		return child.Ports(2 * nodeCount)
	}
	for i := range 2 * nodeCount {
		address := fmt.Sprintf("127.0.0.1:%d", port+i)
		if !child.Free(address) {
			return nil, fmt.Errorf("cannot listen on %s", address)
		}
		all = append(all, address)
	}
	return all, nil
}

func (c *cluster) dataDir(i int) string { return c.launcher.Peers[i].Data }

func (c *cluster) start(i int) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.processes[i], err = c.launcher.Start(c.launcher.Peers[i], "--no-giving-way="+strconv.FormatBool(!c.throttle))
	return err
}

func (c *cluster) stop() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return child.StopAll(ctx, c.processes[:])
}

// health returns the number of kills so far, and an error if a node has exited by itself.
func (c *cluster) health() (kills int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.kills, child.Crashes(c.processes[:])
}

// killLeaders kills a leader in the middle of each interval, so that both compared periods contain
// the same number of failovers. The other nodes take turns to lead and be killed. In between, the
// survivor leads, so that it has the same role in both periods.
func (c *cluster) killLeaders(ctx context.Context, every, total time.Duration) error {
	began := time.Now()
	for at := every / 2; at+leadTime+downTime < total; at += every {
		if err := c.transfer(ctx, survivor); err != nil {
			return err
		}
		if !wait.Sleep(ctx, at-time.Since(began)) {
			return nil
		}
		victim := int(at/every) % survivor
		if err := c.transfer(ctx, victim); err != nil {
			return err
		}
		time.Sleep(leadTime)
		c.mu.Lock()
		c.processes[victim].Kill()
		c.kills++
		c.mu.Unlock()
		time.Sleep(downTime)
		if err := c.start(victim); err != nil {
			return err
		}
	}
	return c.transfer(ctx, survivor)
}

// transfer makes node i the leader.
func (c *cluster) transfer(ctx context.Context, i int) error {
	var out []byte
	for range 30 {
		if m, _ := c.scrape(ctx, i); m["fanfold_node_leads"] == 1 {
			return nil
		}
		out, _ = c.command(ctx, "cluster", "transfer", nodeID(i))
		if !wait.Sleep(ctx, time.Second) {
			return nil
		}
	}
	return fmt.Errorf("%s does not become the leader: %s", nodeID(i), out)
}

func (c *cluster) command(ctx context.Context, args ...string) ([]byte, error) {
	return exec.CommandContext(ctx, c.launcher.Executable, append(args, "--address", strings.Join(c.api, ","))...).CombinedOutput()
}

// scrape reads a node's metrics. It sums the series of a metric over their labels.
func (c *cluster) scrape(ctx context.Context, i int) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.api[i]+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	metrics := map[string]float64{}
	lines := bufio.NewScanner(response.Body)
	for lines.Scan() {
		line := lines.Text()
		if end := strings.IndexAny(line, "{ "); end > 0 && line[0] != '#' {
			value, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			metrics[line[:end]] += value
		}
	}
	if _, ok := metrics["fanfold_jobs_submitted_total"]; !ok { // a node omits totals until it has caught up
		return nil, errors.Join(fmt.Errorf("%s reports no cluster totals", nodeID(i)), lines.Err())
	}
	return metrics, lines.Err()
}

func (c *cluster) compareHashes(ctx context.Context) error {
	out, err := c.command(ctx, "cluster", "hash")
	fmt.Printf("%s", out)
	if err != nil {
		return fmt.Errorf("compare the state hashes: %w", err)
	}
	return nil
}
