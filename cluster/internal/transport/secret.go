package transport

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/secret"
)

// OpenSecret issues a node's certificates from the secret in a file. advertised has the hosts under
// which the node is known.
func OpenSecret(path, nodeID string, advertised []string, logger *slog.Logger) (*TLS, error) {
	holder, err := secret.OpenNode(path, nodeID, advertised...)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	s := &TLS{source: holder, holder: holder, logger: logger, open: map[*peerConn]bool{}}
	s.logSecrets()
	return s, nil
}

// Secrets returns the IDs of the secrets that the node trusts, or "" if it has none or s is nil.
func (s *TLS) Secrets() string {
	if s == nil || s.holder == nil {
		return ""
	}
	return s.holder.File().String()
}

// SecretFileState is secret.Holder.FileState, or "" if the node has no secret or s is nil.
func (s *TLS) SecretFileState() string {
	if s == nil || s.holder == nil {
		return ""
	}
	return s.holder.FileState()
}

// logSecrets shows an operator which step of changing the secret has reached this node.
func (s *TLS) logSecrets() {
	if ids := s.Secrets(); ids != "" {
		s.logger.Info("secret file loaded", "secrets", ids)
		if s.holder.File().Exposed {
			s.logger.Warn("every user of this machine can read the cluster's secret, so this node would not " +
				"start again: run `chmod 600` on it")
		}
	}
}

// MayTrustDroppedSecret reports whether the client of a connection from the Mux may have accepted
// this node by a secret that it no longer has. That is never so after a renewal, or after a secret
// was added. A client with a certificate shows which secrets it has, and is left to closeInvalid.
func (s *TLS) MayTrustDroppedSecret(secured *tls.Conn) bool {
	conn := secured.NetConn().(*peerConn)
	return s.holder != nil && len(conn.chain) == 0 && !s.holder.File().Includes(conn.secrets)
}

// NeedsOlderSecret reports whether a connection from the Mux has a certificate, on either side, that the
// node's newest secret may not have signed. closeInvalid would cut it when the older one is dropped,
// together with the calls that another node forwards on it. So it should be replaced before then.
func (s *TLS) NeedsOlderSecret(secured *tls.Conn) bool {
	conn := secured.NetConn().(*peerConn)
	if s.holder == nil || len(conn.chain) == 0 {
		return false
	}
	own := s.holder.Current().Cert.Leaf
	return !s.holder.File().Equal(conn.secrets) || !bytes.Equal(conn.chain[0].AuthorityKeyId, own.AuthorityKeyId)
}

const (
	// maxNamedClients limits the warnings about failed handshakes in each namedClientsPeriod.
	maxNamedClients    = 20
	namedClientsPeriod = time.Minute
)

// namedClients has the hosts that the log has recently named. The zero value is ready.
type namedClients struct {
	mu    sync.Mutex // guards what follows
	since time.Time
	hosts map[string]bool
}

// add reports whether a host is to be named now.
func (n *namedClients) add(host string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.since) >= namedClientsPeriod {
		n.since = time.Now()
		n.hosts = map[string]bool{}
	}
	if n.hosts[host] || len(n.hosts) >= maxNamedClients {
		return false
	}
	n.hosts[host] = true
	return true
}

// logFailedHandshake names a client that has rejected a certificate from the secret, because nothing
// else tells the operator which application has missed the new CA.
func (s *TLS) logFailedHandshake(from net.Addr, err error) {
	host, _, _ := net.SplitHostPort(from.String())
	if s.holder == nil || !isAlert(err) || !s.namedClients.add(host) {
		s.logger.Debug("API connection closed during the TLS handshake", "from", from, "error", err)
		return
	}
	s.logger.Warn("a client has rejected this node's certificate: check its ca.crt or secret file, and its clock",
		"from", host, "error", err)
}

// isAlert reports whether a handshake has ended with a TLS alert, unlike that of a port scan or a TCP
// probe. OpenSSL's clients may send theirs unencrypted, which crypto/tls reports as a local error.
func isAlert(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && (failed.Op == "remote error" || failed.Op == "local error")
}
