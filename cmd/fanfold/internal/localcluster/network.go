package localcluster

import (
	"io"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/jepsen-lite/netem"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// Delay puts a relay in front of both ports of each node, which adds a round-trip time to every
// connection. Call it before the nodes start, and close the result after they have stopped.
func (c *Cluster) Delay(rtt time.Duration) (relays io.Closer, err error) {
	network := netem.New()
	network.Set("outside", "nodes", netem.Fault{Delay: rtt / 2})
	network.Set("nodes", "outside", netem.Fault{Delay: rtt / 2})
	for _, node := range c.Nodes {
		node.listenAPI, node.listenRaft = node.API, node.Raft
		if node.API, err = network.Door("outside", "nodes", node.listenAPI); err == nil {
			node.Raft, err = network.Door("outside", "nodes", node.listenRaft)
		}
		if err != nil {
			_ = network.Close()
			return nil, err
		}
	}
	c.remote = apiclient.New(c.Addresses())
	return network, nil
}

const certificateValidity = 7 * 24 * time.Hour

// Secure creates a CA, issues a certificate for each node, and returns the certificate directory
// for clients. Call it before the nodes start.
func (c *Cluster) Secure() (client string, err error) {
	ca, err := authority.Create(filepath.Join(c.dir, "certs"))
	if err != nil {
		return "", err
	}
	for _, node := range c.Nodes {
		member := authority.Member{Role: certs.Node, Name: node.ID, Hosts: []string{"127.0.0.1"}}
		if node.certificates, err = ca.Issue(member, certificateValidity); err != nil {
			return "", err
		}
	}
	if client, err = ca.Issue(authority.Member{Role: certs.Client, Name: "client"}, certificateValidity); err != nil {
		return "", err
	}
	folder, err := certs.Open(client)
	c.remote = apiclient.NewSecure(c.Addresses(), folder, "")
	return client, err
}
