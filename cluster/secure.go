package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// secure is how a node speaks TLS: to other nodes on both ports, and to clients. It keeps the connections, so that one that was
// made by a certificate ends when its CA is trusted no more, or it expires.
type secure struct {
	folder *certs.Folder
	logger *slog.Logger

	mu   sync.Mutex // guards what follows
	open map[*securedConn]bool
}

// securedConn is what is below a connection by TLS: a *tls.Conn has to stay one, net/http looks for it.
type securedConn struct {
	net.Conn
	of    *secure
	shown []*x509.Certificate // by the other side

	replicates bool // it came to Raft's port
	listed     bool // its node was seen among the members
}

const (
	certificatesEvery = time.Second // how often a node looks at its files
	expiresSoon       = 30 * 24 * time.Hour
	remindEvery       = 24 * time.Hour // of a certificate that expires soon
)

func openSecure(c *Config, logger *slog.Logger) (*secure, error) {
	if c.Certificates == "" {
		return nil, nil
	}
	folder, err := certs.OpenNode(c.Certificates, c.NodeID)
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	return &secure{folder: folder, logger: logger, open: map[*securedConn]bool{}}, nil
}

// keep watches over a connection whose handshake is done.
func (s *secure) keep(conn *securedConn, shown []*x509.Certificate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	conn.shown = shown
	s.open[conn] = true
}

func (c *securedConn) Close() error {
	c.of.mu.Lock()
	delete(c.of.open, c)
	c.of.mu.Unlock()
	return c.Conn.Close()
}

// accept makes a connection that came to the API one by TLS.
func (s *secure) accept(ctx context.Context, conn net.Conn) (*tls.Conn, error) {
	below := &securedConn{Conn: conn, of: s}
	secured := tls.Server(below, s.folder.ServerConfig(certs.HTTP2, certs.HTTP1))
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	s.keep(below, secured.ConnectionState().PeerCertificates)
	return secured, nil
}

// caller is who has made a connection to the API.
func (s *secure) caller(shown []*x509.Certificate) api.Caller {
	if len(shown) == 0 {
		return api.Caller{}
	}
	if err := s.folder.Current().Verify(shown, nil); err != nil {
		return api.Caller{Wrong: err.Error()}
	}
	who := certs.Of(shown[0])
	if who.Role == "" {
		return api.Caller{Wrong: fmt.Sprintf("the certificate of %s has no URI SAN such as %s", shown[0].Subject, certs.Identity{Role: certs.Client, Name: "NAME"}.URL())}
	}
	return api.Caller{Identity: who}
}

// dialNode makes a connection to another node one by TLS. id "": any node.
func (s *secure) dialNode(ctx context.Context, conn net.Conn, id string, protocols ...string) (net.Conn, error) {
	below := &securedConn{Conn: conn, of: s}
	secured, err := s.folder.DialedNode(ctx, below, id, protocols...)
	if err != nil {
		return nil, err
	}
	s.keep(below, secured.ConnectionState().PeerCertificates)
	return secured, nil
}

// watch ends connections whose certificates do not count any more, until ctx is done; and those to Raft of nodes that were removed. isListed says who
// is among the members.
func (s *secure) watch(ctx context.Context, isListed, isRevoked func(id string) bool) error {
	if s == nil {
		return nil
	}
	ticker := time.NewTicker(certificatesEvery)
	defer ticker.Stop()
	told, reminded := "", time.Time{}
	for {
		if ends := s.folder.Current().Cert.Leaf.NotAfter; time.Until(ends) < expiresSoon && time.Since(reminded) > remindEvery {
			reminded = time.Now()
			s.logger.Warn("this node's certificate expires soon, after which all connections will fail: renew it with `fanfold tls renew`", "expires", ends, "folder", s.folder.Dir())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		changed, err := s.folder.Look()
		if err != nil && err.Error() != told {
			told = err.Error()
			s.logger.Warn("the changed certificates are invalid; keeping the previous ones", "error", err)
		}
		if err == nil {
			told = ""
		}
		closed := s.closeRefused(changed) + s.closeRemoved(isListed, isRevoked)
		if changed || closed > 0 {
			s.logger.Info("certificates checked", "changed", changed, "expire", s.folder.Current().Cert.Leaf.NotAfter, "connections_closed", closed)
		}
	}
}

// closeRefused closes the connections whose certificates have expired, and, when the CAs have changed, do not lead to one any more.
func (s *secure) closeRefused(changed bool) (closed int) {
	set, now := s.folder.Current(), time.Now()
	s.mu.Lock()
	var refused []*securedConn
	for conn := range s.open {
		if len(conn.shown) > 0 && (now.After(conn.shown[0].NotAfter) || changed && set.Verify(conn.shown, nil) != nil) {
			refused = append(refused, conn)
		}
	}
	s.mu.Unlock()
	return closeAll(refused)
}

// closeRemoved closes the connections to Raft of nodes that have left the list of members. One that was never seen there may be newer than the list.
// A node whose certificates are revoked also loses its API connections.
func (s *secure) closeRemoved(isListed, isRevoked func(id string) bool) int {
	s.mu.Lock()
	var removed []*securedConn
	for conn := range s.open {
		if len(conn.shown) == 0 {
			continue
		}
		if !conn.replicates {
			if who := certs.Of(conn.shown[0]); who.Role == certs.Node && isRevoked(who.Name) {
				removed = append(removed, conn)
			}
			continue
		}
		if isListed(certs.Of(conn.shown[0]).Name) {
			conn.listed = true
		} else if conn.listed {
			removed = append(removed, conn)
		}
	}
	s.mu.Unlock()
	return closeAll(removed)
}

func closeAll(conns []*securedConn) int {
	for _, conn := range conns {
		_ = conn.Close()
	}
	return len(conns)
}
