package cluster

import (
	"net"

	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/cluster/internal/transport"
)

// hasSecret reports whether the node derives its certificates from the cluster's secret. Such a
// node is closed: it admits no caller without a credential, whether or not the cluster has tokens.
func (c *Config) hasSecret() bool { return c.SecretFile != "" }

// openTLS reads or issues the node's certificates. It leaves n.secure nil for a node without TLS.
func (n *Node) openTLS() (err error) {
	if err := n.checkProtectionKept(); err != nil {
		return err
	}
	if !n.cfg.hasSecret() {
		n.secure, err = transport.OpenTLS(n.cfg.Certificates, n.cfg.NodeID, n.logger)
		return err
	}
	n.secure, err = transport.OpenSecret(n.cfg.SecretFile, n.cfg.NodeID, n.cfg.advertisedHosts(), n.logger)
	if err != nil {
		return exit.Mark(err, ErrConfig)
	}
	return nil
}

// advertisedHosts returns the hosts of the API addresses that were configured for others to dial.
func (c *Config) advertisedHosts() (hosts []string) {
	listed, _ := c.peer()
	for _, address := range []string{listed.APIAddress, c.APIAdvertise} {
		if host, _, err := net.SplitHostPort(address); err == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
