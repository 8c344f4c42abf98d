package cluster

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/exit"
)

// A node is protected by the cluster's secret or by certificates. This file keeps it from starting
// without a protection that it needs or has had, and lets a member gain one.

const (
	adoptionCheckInterval = 50 * time.Millisecond
	// adoptionWarningDelay is longer than any election.
	adoptionWarningDelay = 10 * time.Second
)

func configError(format string, args ...any) error {
	return exit.Mark(fmt.Errorf("cluster: "+format, args...), ErrConfig)
}

// isExposed reports whether other machines may be able to reach a listener.
func isExposed(l net.Listener) bool {
	if l == nil {
		return false
	}
	tcp, ok := l.Addr().(*net.TCPAddr)
	return ok && !tcp.IP.IsLoopback()
}

// guardsPort reports whether this is an embedded node whose port always requires a token. Unlike a
// server, it can run so, because it has no Raft port and its owner can create the first token.
func (n *Node) guardsPort() bool {
	return n.cfg.OwnerSecret != "" && n.raftListener == nil && isExposed(n.api) && !n.cfg.Insecure
}

// checkExposure keeps an unprotected node off the network. It judges the listeners, because the
// advertised addresses say nothing about who can connect. Tokens are no excuse: they do not protect
// the Raft port, and are gone with the disk.
func (n *Node) checkExposure() error {
	exposed := n.api
	if !isExposed(exposed) {
		exposed = n.raftListener
	}
	const insecure = "--insecure (in a container or a unit, set FANFOLD_CONFIG_INSECURE=true)"
	switch {
	case !isExposed(exposed) || n.secure != nil || n.guardsPort():
		return nil
	case n.cfg.Insecure:
		n.logger.Warn("this node is on the network with --insecure: traffic is not encrypted, anyone can use its Raft "+
			"port, and without tokens anyone can read and change everything", "address", exposed.Addr().String())
		return nil
	case n.identity.Cluster == "":
		return configError("%s can be reached from the network, and the node has neither a secret nor certificates: "+
			"run `fanfold secret create FILE` once, and start every node with --secret-file FILE. To join a cluster "+
			"without TLS, or to trust everyone on the network, add %s", exposed.Addr(), insecure)
	}
	// A secret for this member alone would cut it off, and for a second one would end the quorum.
	return configError("%s can be reached from the network, and the node has neither a secret nor certificates: "+
		"if its cluster runs without TLS, add %s to run it as before. Then close the whole cluster at once: see "+
		"docs/security.md#adopting-a-secret", exposed.Addr(), insecure)
}

// checkProtectionKept keeps a member from losing its protection, which would open its data to everyone.
func (n *Node) checkProtectionKept() error {
	switch id := n.identity; {
	case id.Cluster == "" || n.cfg.hasSecret():
	case id.Secret:
		return configError("the data directory %s belongs to a cluster with a secret: "+
			"start the node with --secret-file", n.cfg.DataDir)
	case id.TLS && n.cfg.Certificates == "":
		return configError("the data directory %s belongs to a cluster with TLS: start the node with --tls",
			n.cfg.DataDir)
	}
	return nil
}

// checkClientsHaveTokens stops the upgrade of a cluster that has served clients with neither
// certificates nor tokens. Each upgraded node would reject them, and nothing would tell the operator.
func (n *Node) checkClientsHaveTokens() error {
	upgrading := n.identity.Cluster != "" && !n.identity.TLS
	if !n.cfg.AnyClient || !upgrading || n.identity.Tokens || n.Machine().Tokens() != nil {
		return nil
	}
	return configError("with --any-client, clients without a certificate need a token, but the cluster has none: " +
		"create tokens first, with `fanfold token create` on another node or on this one without --any-client, " +
		"and give them to the applications")
}

func (c *Config) noteProtection(id *datadir.Identity) {
	id.Secret = c.hasSecret()
	id.TLS = c.Certificates != ""
}

// adoptProtection records a protection that is new to a member, once it has seen a leader under it.
// If it did so at the start, one mistaken flag would cut the node off from its peers for good.
func (n *Node) adoptProtection(ctx context.Context) error {
	before := n.currentIdentity()
	after := before
	n.cfg.noteProtection(&after)
	if after == before {
		return nil
	}
	warning := time.AfterFunc(adoptionWarningDelay, func() {
		n.logger.Warn("no leader has been found with this node's secret or certificates; the other nodes may lack " +
			"them. Restart all nodes with them, or this one with its previous command")
	})
	defer warning.Stop()
	for _, known := n.LeaderAPI(); !known; _, known = n.LeaderAPI() {
		if !sleep(ctx.Done(), adoptionCheckInterval) {
			return nil
		}
	}
	if err := n.changeIdentity(n.cfg.noteProtection); err != nil {
		n.fail(ExitStateStore, fmt.Sprintf("write %s: %v", datadir.IdentityFile, err))
		return nil
	}
	if after.Secret {
		n.logRetainedAccess()
	}
	return nil
}

// logRetainedAccess lists who keeps access after an adoption. A stranger may have created a token or
// joined while the cluster was open.
func (n *Node) logRetainedAccess() {
	var tokens, members []string
	for _, t := range n.Machine().Tokens().List() {
		tokens = append(tokens, t.Name)
	}
	for _, m := range n.Status().Nodes {
		members = append(members, m.ID)
	}
	n.logger.Warn("the cluster has adopted the secret, and keeps its tokens and members; revoke or remove any "+
		"that you do not know", "tokens", tokens, "members", members)
}
