package localcluster

import (
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/cluster/authority"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const certificateValidity = 7 * 24 * time.Hour

// Secure creates a CA, issues a certificate for each node, and returns the certificate directory
// for clients. Call it before the nodes start.
func (c *Cluster) Secure() (client string, err error) {
	ca, err := authority.Create(filepath.Join(c.dir, "certs"))
	if err != nil {
		return "", err
	}
	for _, node := range c.Nodes {
		member := authority.Member{Identity: certs.Identity{Role: certs.Node, Name: node.ID}, Hosts: []string{"127.0.0.1"}}
		if node.certificates, err = ca.Issue(member, certificateValidity); err != nil {
			return "", err
		}
	}
	if client, err = ca.Issue(authority.Member{Identity: certs.Identity{Role: certs.Client, Name: "client"}}, certificateValidity); err != nil {
		return "", err
	}
	folder, err := certs.Open(client)
	c.remote = apiclient.NewSecure(c.Addresses(), folder, "")
	return client, err
}
