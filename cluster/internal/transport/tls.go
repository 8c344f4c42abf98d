package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// TLS holds a node's certificates. It tracks the connections that use them, to close those whose
// peer's certificate has expired, lost its CA, or been revoked.
type TLS struct {
	source source
	holder *secret.Holder // the source, if that is a secret
	logger *slog.Logger

	namedClients namedClients

	mu        sync.Mutex // guards what follows
	open      map[*peerConn]bool
	isRevoked func(id string) bool // nil unless Watch is running
}

// source is where a node's certificates come from: a *certs.Folder or a *secret.Holder.
type source interface {
	Current() *certs.Set
	Look() (changed bool, err error)
	ServerConfig(protocols ...string) *tls.Config
	DialedNode(ctx context.Context, conn net.Conn, id string, protocols ...string) (*tls.Conn, error)
}

// peerConn lies below a *tls.Conn, which cannot be wrapped because net/http checks for that type.
type peerConn struct {
	net.Conn
	owner *TLS
	chain []*x509.Certificate // the peer's certificates

	checkedWith *certs.Set   // in use when the handshake began, or at the last check
	secrets     *secret.File // in use when the handshake began; nil without a secret

	isRaft  bool // accepted on the Raft port
	listed  bool // its node has been seen among the members
	trusted bool // its node has been seen without a revocation

	// rejectedAt is when the connection was accepted, if its node was already revoked by then.
	rejectedAt time.Time
}

const (
	reloadEvery = time.Second
	expiresSoon = 30 * 24 * time.Hour
	remindEvery = 24 * time.Hour // between warnings about expiry

	// rejectionGrace is how long a revoked node may keep a new API connection. The API rejects its
	// calls, and closing it at once could replace that explanation with a network error.
	rejectionGrace = 10 * time.Second
)

// OpenTLS reads the certificates of a node. It returns nil if dir is "".
func OpenTLS(dir, nodeID string, logger *slog.Logger) (*TLS, error) {
	if dir == "" {
		return nil, nil
	}
	folder, err := certs.OpenNode(dir, nodeID)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	return &TLS{source: folder, logger: logger, open: map[*peerConn]bool{}}, nil
}

// remindOfExpiry warns about a certificate that the operator has to renew, and reports whether it has.
func (s *TLS) remindOfExpiry() bool {
	folder, manual := s.source.(*certs.Folder)
	if !manual || time.Until(s.Expires()) >= expiresSoon {
		return false
	}
	s.logger.Warn("this node's certificate expires soon, after which all connections will fail: "+
		"renew it with `fanfold tls renew`", "expires", s.Expires(), "folder", folder.Dir())
	return true
}

// Expires returns when the node's certificate expires, or the zero time if s is nil.
func (s *TLS) Expires() time.Time {
	if s == nil {
		return time.Time{}
	}
	return s.source.Current().Cert.Leaf.NotAfter
}

func (s *TLS) newPeerConn(conn net.Conn) *peerConn {
	raw := &peerConn{Conn: conn, owner: s, checkedWith: s.source.Current()}
	if s.holder != nil {
		raw.secrets = s.holder.File()
	}
	return raw
}

// track registers a connection after its handshake.
func (s *TLS) track(conn *peerConn, chain []*x509.Certificate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn.chain = chain
	conn.trusted = !s.revoked(chain)
	s.open[conn] = true
}

func (c *peerConn) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// accept performs the server side of a handshake on the API port.
func (s *TLS) accept(ctx context.Context, conn net.Conn) (*tls.Conn, error) {
	raw := s.newPeerConn(conn)
	secured := tls.Server(raw, s.source.ServerConfig(certs.HTTP2, certs.HTTP1))
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	s.trackAPI(raw, secured.ConnectionState().PeerCertificates)
	return secured, nil
}

// trackAPI is like track, for a connection that was accepted on the API port.
func (s *TLS) trackAPI(conn *peerConn, chain []*x509.Certificate) {
	s.mu.Lock()
	if s.revoked(chain) {
		conn.rejectedAt = time.Now()
	}
	s.mu.Unlock()
	s.track(conn, chain)
}

// revoked reports whether chain belongs to a revoked node. Precondition: mu is held.
func (s *TLS) revoked(chain []*x509.Certificate) bool {
	if len(chain) == 0 || s.isRevoked == nil {
		return false
	}
	who := certs.Of(chain[0])
	return who.Role == certs.Node && s.isRevoked(who.Name)
}

func (s *TLS) setIsRevoked(isRevoked func(id string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isRevoked = isRevoked
}

// Identify returns whose certificate an API client has presented, or the zero value without one.
func (s *TLS) Identify(chain []*x509.Certificate) (certs.Identity, error) {
	if len(chain) == 0 {
		return certs.Identity{}, nil
	}
	if err := s.verify(chain); err != nil {
		return certs.Identity{}, err
	}
	who := certs.Of(chain[0])
	if who.Role == "" {
		return certs.Identity{}, fmt.Errorf("the certificate of %s has no URI SAN such as %s", chain[0].Subject,
			certs.Identity{Role: certs.Client, Name: "NAME"}.URL())
	}
	return who, nil
}

func (s *TLS) verify(chain []*x509.Certificate) error {
	if s.holder != nil {
		return s.holder.Verify(chain)
	}
	return s.source.Current().Verify(chain, nil)
}

// DialNode performs the client side of a handshake with the node id, or with any node if id is "".
func (s *TLS) DialNode(ctx context.Context, conn net.Conn, id string, protocols ...string) (net.Conn, error) {
	raw := s.newPeerConn(conn)
	secured, err := s.source.DialedNode(ctx, raw, id, protocols...)
	if err != nil {
		return nil, err
	}
	s.track(raw, secured.ConnectionState().PeerCertificates)
	return secured, nil
}

// Watch reloads the certificates and closes connections that are no longer allowed, until ctx is
// done. It returns at once if s is nil.
func (s *TLS) Watch(ctx context.Context, isListed, isRevoked func(id string) bool) error {
	if s == nil {
		return nil
	}
	s.setIsRevoked(isRevoked)
	defer s.setIsRevoked(nil)
	ticker := time.NewTicker(reloadEvery)
	defer ticker.Stop()
	lastError, reminded := "", time.Time{}
	for {
		if time.Since(reminded) > remindEvery && s.remindOfExpiry() {
			reminded = time.Now()
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		changed, closed, err := s.Reload()
		if err != nil && err.Error() != lastError {
			lastError = err.Error()
			s.logger.Warn("the changed certificates are invalid; keeping the previous ones", "error", err)
		}
		if err == nil {
			lastError = ""
		}
		if changed {
			s.logSecrets()
		}
		closed += s.closeRemoved(isListed)
		if changed || closed > 0 {
			s.logger.Info("certificates checked", "changed", changed, "expire", s.source.Current().Cert.Leaf.NotAfter, "connections_closed", closed)
		}
	}
}

// Reload reads the certificate files if they have changed, and closes the connections whose
// certificates are no longer valid. After an error, the previous files stay in use.
func (s *TLS) Reload() (changed bool, closed int, err error) {
	changed, err = s.source.Look()
	return changed, s.closeInvalid(), err
}

// closeInvalid closes connections whose certificate has expired, or has lost its CA. Each connection
// remembers the CAs that it was checked against, so that none escapes a change that happened during
// its handshake.
func (s *TLS) closeInvalid() (closed int) {
	set, now := s.source.Current(), time.Now()
	s.mu.Lock()
	var invalid []*peerConn
	for conn := range s.open {
		if len(conn.chain) == 0 {
			continue
		}
		changed := conn.checkedWith != set
		conn.checkedWith = set
		if now.After(conn.chain[0].NotAfter) || (changed && set.Verify(conn.chain, nil) != nil) {
			invalid = append(invalid, conn)
		}
	}
	s.mu.Unlock()
	return closeAll(invalid)
}

// closeRemoved closes the Raft connections of former members, and all connections of revoked nodes.
// A node that was never listed may be newer than the list, so its Raft connections stay until
// this node learns of its revocation.
func (s *TLS) closeRemoved(isListed func(id string) bool) int {
	s.mu.Lock()
	var removed []*peerConn
	for conn := range s.open {
		if len(conn.chain) == 0 {
			continue
		}
		if !conn.isRaft {
			if s.revoked(conn.chain) && time.Since(conn.rejectedAt) > rejectionGrace {
				removed = append(removed, conn)
			}
			continue
		}
		listed := isListed(certs.Of(conn.chain[0]).Name)
		revoked := s.revoked(conn.chain)
		if (conn.listed && !listed) || (conn.trusted && revoked) {
			removed = append(removed, conn)
		}
		conn.listed = listed
		conn.trusted = !revoked
	}
	s.mu.Unlock()
	return closeAll(removed)
}

func closeAll(conns []*peerConn) int {
	for _, conn := range conns {
		_ = conn.Close()
	}
	return len(conns)
}
