package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
)

// HTTP/1.1 and HTTP/2, as TLS calls them.
const (
	HTTP1 = "http/1.1"
	HTTP2 = "h2"
)

// ServerConfig is for who accepts connections. It asks for a certificate, and takes any: whoever accepts looks at it by Verify, and can say
// what is wrong with it in words, which TLS cannot.
func (f *Folder) ServerConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return &tls.Config{
				MinVersion:   tls.VersionTLS12,
				Certificates: []tls.Certificate{*f.Current().Cert},
				ClientAuth:   tls.RequestClientCert,
				NextProtos:   protocols,
				// A session that is taken up again would not show its certificate to the CAs of today.
				SessionTicketsDisabled: true,
			}, nil
		},
	}
}

// Dialed makes a connection that was dialed to address one by TLS. The other side has to be named by its certificate as it was
// dialed. On an error conn is closed.
func (f *Folder) Dialed(ctx context.Context, conn net.Conn, address, protocol string) (*tls.Conn, error) {
	return f.dialed(ctx, conn, address, protocol, nil)
}

// DialedNode is Dialed for nodes among each other: the other side has to be a node, whatever its address is called. It has to be the node
// id, where that is not "".
func (f *Folder) DialedNode(ctx context.Context, conn net.Conn, id string, protocols ...string) (*tls.Conn, error) {
	protocol := ""
	if len(protocols) > 0 {
		protocol = protocols[0]
	}
	return f.dialed(ctx, conn, conn.RemoteAddr().String(), protocol, func(set *Set, shown []*x509.Certificate) error {
		return set.VerifyNode(shown, id)
	})
}

// VerifyNode says whether somebody who has shown certificates is a node, and the node id where that is not "".
func (s *Set) VerifyNode(shown []*x509.Certificate, id string) error {
	if err := s.Verify(shown, nil); err != nil {
		return err
	}
	if who := Of(shown[0]); who.Role != Node || id != "" && who.Name != id {
		if id == "" {
			return fmt.Errorf("the peer is %s, not a node", who)
		}
		return fmt.Errorf("the peer is %s, not node %s", who, id)
	}
	return nil
}

func (f *Folder) dialed(ctx context.Context, conn net.Conn, address, protocol string, check func(*Set, []*x509.Certificate) error) (*tls.Conn, error) {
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
		return set.Cert, nil // whatever CAs are asked for: who is refused is told why
	}
	if check != nil {
		config.InsecureSkipVerify = true // check does it, by another name
		config.VerifyConnection = func(state tls.ConnectionState) error { return check(set, state.PeerCertificates) }
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, refused(address, err)
	}
	return secured, nil
}

// refused says why there is no connection by TLS.
func refused(address string, err error) error {
	var plain tls.RecordHeaderError
	var bad *tls.CertificateVerificationError
	switch {
	case errors.As(err, &plain):
		return fmt.Errorf("%s does not speak TLS: start that node with --tls, or call it without certificates", address)
	case errors.As(err, &bad) && len(bad.UnverifiedCertificates) > 0:
		return fmt.Errorf("%s: %w", address, inWords(bad.Err, bad.UnverifiedCertificates[0]))
	}
	return fmt.Errorf("%s: TLS connection failed: %w", address, err)
}
