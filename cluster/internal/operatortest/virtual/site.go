// Package virtual runs the operator workload in a testing/synctest bubble. The nodes are real, with
// Raft's network transport and TLS; the network and the disks are in memory.
package virtual

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/internal/operatortest"
)

// dialTimeout is that of a node's default dialer for the API.
const dialTimeout = 5 * time.Second

// Config describes a site. All fields are required.
type Config struct {
	Seed uint64    // decides what a power loss keeps
	Dir  string    // for restores, which need real files
	Log  io.Writer // receives the nodes' logs, concurrently
	// SetRaftListener sets a field that only the tests of package cluster can reach.
	SetRaftListener func(c *cluster.Config, listen func(network, address string) (net.Listener, error))
}

// Site implements operatortest.Site.
type Site struct {
	config    Config
	network   *network
	clients   *endpoint
	random    *rand.Rand
	machines  map[string]*machine
	processes sync.WaitGroup
	backup    []byte
}

// New returns a site without machines.
func New(config Config) *Site {
	s := &Site{
		config:   config,
		network:  newNetwork(),
		random:   rand.New(rand.NewPCG(config.Seed, 2)),
		machines: map[string]*machine{},
	}
	s.clients = &endpoint{network: s.network, host: operatortest.Subnet + "254"}
	s.network.setState(s.clients.host, reachable)
	return s
}

// Close ends all nodes and connections.
func (s *Site) Close() {
	s.clients.kill()
	for _, m := range s.machines {
		m.kill(0)
	}
	s.processes.Wait()
	time.Sleep(time.Minute) // a bubble must not end before its last goroutine has timed out
}

// NewMachine implements operatortest.Site.
func (s *Site) NewMachine(id string) (operatortest.Machine, error) {
	s.machines[id] = &machine{site: s, disk: newDisk()}
	return s.machines[id], nil
}

// Dial implements operatortest.Site.
func (s *Site) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	return s.clients.dial(ctx, address, dialTimeout)
}

// Bandwidth implements operatortest.Site.
func (s *Site) Bandwidth() int { return bandwidth }

// Backup implements operatortest.Site.
func (s *Site) Backup(ctx context.Context, address, certificates, token string) error {
	client, err := operatortest.NewHTTPClient(s, certificates)
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/backup", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("backup through %s: %s", address, res.Status)
	}
	s.backup, err = io.ReadAll(res.Body)
	return err
}

// Restore implements operatortest.Site.
func (s *Site) Restore(peers []cluster.Peer) error {
	dir, err := os.MkdirTemp(s.config.Dir, "restored")
	if err != nil {
		return err
	}
	restore := cluster.Restore{DataDir: dir, Peers: peers, Logger: slog.New(slog.DiscardHandler)}
	restore.OpenLogs = func(raftDir string) (cluster.LogStores, error) {
		id := filepath.Base(filepath.Dir(raftDir))
		return s.machines[id].disk.openLogs(raftDir)
	}
	if _, err := restore.Run(bytes.NewReader(s.backup)); err != nil {
		return err
	}
	for _, p := range peers {
		files := s.machines[p.ID].disk.files
		if _, err := vfs.Clone(vfs.Default, files, filepath.Join(dir, p.ID), dataDir, vfs.CloneSync); err != nil {
			return err
		}
	}
	return nil
}
