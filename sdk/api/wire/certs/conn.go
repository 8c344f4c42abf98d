package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// The ALPN names of HTTP/1.1 and HTTP/2.
const (
	HTTP1 = "http/1.1"
	HTTP2 = "h2"
)

// ServerConfig returns the TLS configuration of a listener. It requests a client certificate but
// does not verify it: the caller must, with [Set.Verify]. That lets the caller explain a rejection,
// which a TLS alert cannot.
func (f *Folder) ServerConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return &tls.Config{
				MinVersion:   tls.VersionTLS12,
				Certificates: []tls.Certificate{*f.Current().Cert},
				ClientAuth:   tls.RequestClientCert,
				NextProtos:   protocols,
				// A resumed session would skip verification against the current CAs.
				SessionTicketsDisabled: true,
			}, nil
		},
	}
}

// Dialed runs the client's TLS handshake on a connection to address. The server's certificate must
// be valid for that host. On an error, Dialed closes conn.
func (f *Folder) Dialed(ctx context.Context, conn net.Conn, address, protocol string) (*tls.Conn, error) {
	return f.handshake(ctx, conn, address, protocol, nil)
}

// DialedNode is like [Folder.Dialed] for connections between nodes. It ignores the host name, and
// requires the certificate of a node. If id is not empty, it must be the node with that ID.
func (f *Folder) DialedNode(ctx context.Context, conn net.Conn, id string, protocols ...string) (*tls.Conn, error) {
	protocol := ""
	if len(protocols) > 0 {
		protocol = protocols[0]
	}
	return f.handshake(ctx, conn, conn.RemoteAddr().String(), protocol, func(set *Set, shown []*x509.Certificate) error {
		return set.VerifyNode(shown, id)
	})
}

// VerifyNode checks that a certificate chain is valid and belongs to a node. If id is not empty, it
// must be the node with that ID.
func (s *Set) VerifyNode(shown []*x509.Certificate, id string) error {
	if err := s.Verify(shown, nil); err != nil {
		return err
	}
	if who := Of(shown[0]); who.Role != Node || (id != "" && who.Name != id) {
		if id == "" {
			return fmt.Errorf("the peer is %s, not a node", who)
		}
		return fmt.Errorf("the peer is %s, not node %s", who, id)
	}
	return nil
}

func (f *Folder) handshake(ctx context.Context, conn net.Conn, address, protocol string, check func(*Set, []*x509.Certificate) error) (*tls.Conn, error) {
	set := f.Current()
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: set.Roots, ServerName: host}
	if protocol != "" {
		config.NextProtos = []string{protocol}
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if set.Cert == nil {
			return &tls.Certificate{}, nil
		}
		// Send the certificate even if the server lists other CAs, so that it can explain the
		// rejection.
		return set.Cert, nil
	}
	if check != nil {
		// check verifies the chain, and the peer's identity instead of its host name.
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(state tls.ConnectionState) error { return check(set, state.PeerCertificates) }
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, handshakeError(address, err)
	}
	return secured, nil
}

// handshakeError explains why a TLS handshake failed.
func handshakeError(address string, err error) error {
	var plain tls.RecordHeaderError
	var bad *tls.CertificateVerificationError
	switch {
	case errors.As(err, &plain):
		return fmt.Errorf("%s does not speak TLS: start that node with --tls, or call it without certificates", address)
	case errors.As(err, &bad) && len(bad.UnverifiedCertificates) > 0:
		return fmt.Errorf("%s: %w", address, explain(bad.Err, bad.UnverifiedCertificates[0]))
	}
	return fmt.Errorf("%s: TLS connection failed: %w", address, err)
}
