package embedded

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk"
)

const (
	// nodeID is that of `fanfold dev` too, so each opens the other's directory.
	nodeID = "n1"
	// stallTimeout is long, because no other node would take over from one with a slow disk.
	stallTimeout = 10 * time.Minute
	minMemory    = 128 << 20
)

// start opens and runs the node. After an error, it leaves nothing open.
func (n *Node) start(dir string, cfg Config) (err error) {
	if cfg.MemoryBytes != 0 && cfg.MemoryBytes < minMemory {
		return fmt.Errorf("MemoryBytes %d is less than 128 MiB", cfg.MemoryBytes)
	}
	if n.network, err = listen(cfg.Listen); err != nil {
		return err
	}
	n.ownerSecret = rand.Text()
	if n.node, err = cluster.Open(n.nodeConfig(dir, cfg)); err != nil {
		_ = n.network.listener.Close()
		if errors.Is(err, cluster.ErrInUse) {
			return fmt.Errorf("%s is already open: stop the other process, "+
				"or set Config.Listen there and Config.Connect here: %w", dir, cluster.ErrInUse)
		}
		return err
	}
	go func() { n.end(n.node.Run(n.life)) }()
	if err = n.takeOver(dir, cfg); err == nil {
		err = n.attach(cfg)
	}
	if err != nil {
		n.network.close()
		return errors.Join(err, n.node.Close())
	}
	return nil
}

func (n *Node) nodeConfig(dir string, cfg Config) cluster.Config {
	address := n.network.address
	return cluster.Config{
		NodeID: nodeID, DataDir: dir, Logger: cfg.Logger, MemoryBytes: cfg.MemoryBytes, WebhookAllow: cfg.WebhookAllow,
		StallTimeout: stallTimeout, Ballast: true, OnFatal: n.halt, Version: "embedded",
		APIListener: n.network.listener, APIAdvertise: address, RaftAdvertise: noAddress, BrowserHosts: []string{"localhost"},
		OwnerSecret: n.ownerSecret, Insecure: cfg.Insecure,
		DialAPI: func(ctx context.Context, address string) (net.Conn, error) {
			return n.network.dial(ctx, "tcp", address)
		},
		RaftTransport: func() (raft.Transport, error) {
			_, transport := raft.NewInmemTransport(cluster.ServerAddress(noAddress, address))
			return transport, nil
		},
	}
}

// takeOver waits until the node leads, and deals with what its previous process has left.
func (n *Node) takeOver(dir string, cfg Config) error {
	leader, err := n.awaitLeadership(dir)
	if err != nil {
		return err
	}
	switch version := n.node.Machine().Version(); {
	case leader.CheckResumed() != nil:
		return fmt.Errorf("%s was restored from a backup, and is paused: %s", dir, engine.ResumeAdvice("--data", dir))
	case version < fsm.Version && cfg.FinishUpgrade:
		if _, err := n.node.FinishUpgrade(n.life, leader); err != nil {
			return err
		}
	case version < engine.MinVersion:
		return fmt.Errorf("%s is at cluster version %d, and this release runs no jobs below version %d: "+
			"copy the directory as a backup, read docs/upgrade-older.md, and set embedded.Config.FinishUpgrade, "+
			"after which the old release cannot open it", dir, version, engine.MinVersion)
	case version < fsm.Version:
		cfg.Logger.Warn("this release's new features are off: "+
			"set embedded.Config.FinishUpgrade once you need no rollback", "version", version)
	}
	// The directory's lock proves that the workers of that process are gone. Others may be alive.
	view := n.node.Machine().View()
	defer view.Close()
	sessions, err := view.Sessions()
	for _, s := range sessions {
		if s.Labels[embeddedLabel] != "" {
			leader.Expire(s.ID)
		}
	}
	return err
}

func (n *Node) awaitLeadership(dir string) (*engine.Engine, error) {
	for ; n.Err() == nil; time.Sleep(5 * time.Millisecond) {
		status := n.node.Status()
		if len(status.Nodes) > 1 {
			return nil, fmt.Errorf("%s belongs to a cluster of %d nodes: run it with `fanfold server`, "+
				"and set embedded.Config.Connect", dir, len(status.Nodes))
		}
		// The node corrects its address if that has changed. Until then, it would name the old one to
		// its client.
		if leader, ok := n.node.Leading(); ok && status.LeaderAddress == n.network.address {
			return leader, nil
		}
	}
	return nil, n.Err()
}

// attach gives the application its client and handlers for the running node.
func (n *Node) attach(cfg Config) (err error) {
	c := cfg.Client
	c.Addresses = []string{"http://" + n.network.address} // it stays in the process, so a token needs no TLS
	c.Dialer, c.Certificates, c.HTTPClient = n.network.dial, "", nil
	c.Logger = cmp.Or(c.Logger, cfg.Logger)
	if n.client, err = sdk.NewClient(c); err != nil {
		return err
	}
	if c.Token == "" && c.WorkerToken == "" {
		actAsOwner(n.client, n.ownerSecret)
	}
	n.serve(n.network.transport(), map[string]string{embeddedLabel: "true"}, cfg.Logger)
	return nil
}

// embeddedLabel marks the workers that share a process with their node.
const embeddedLabel = "fanfold.embedded"
