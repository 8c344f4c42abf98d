package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// Roles of an Identity.
const (
	Node   = "node"
	Client = "client"
)

// Identity is the owner of a certificate, given by a URI among its subject alternative names:
// fanfold://node/n1 or fanfold://client/alice. Nodes and clients share a CA, so the role is what
// keeps a client from impersonating a node.
type Identity struct{ Role, Name string }

const scheme = "fanfold"

// URL returns the URI that represents the identity in a certificate.
func (i Identity) URL() *url.URL { return &url.URL{Scheme: scheme, Host: i.Role, Path: "/" + i.Name} }

func (i Identity) String() string {
	if i.Role == "" {
		return "an unknown identity"
	}
	return i.Role + " " + i.Name
}

// Of returns a certificate's identity, or the zero Identity if it has none, a malformed one or
// several.
func Of(cert *x509.Certificate) (who Identity) {
	if cert == nil {
		return who
	}
	for _, u := range cert.URIs {
		if u.Scheme != scheme {
			continue
		}
		name := strings.TrimPrefix(u.Path, "/")
		if who.Role != "" || (u.Host != Node && u.Host != Client) || name == "" || strings.Contains(name, "/") {
			return Identity{}
		}
		who = Identity{u.Host, name}
	}
	return who
}

// Verify checks that chain[0] is valid now and leads to a CA of the set. The rest of chain, and the
// second list, are intermediate certificates.
func (s *Set) Verify(chain []*x509.Certificate, between []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("no certificate was presented")
	}
	pool := x509.NewCertPool()
	for _, c := range append(between, chain[1:]...) {
		pool.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: s.Roots, Intermediates: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return explain(err, chain[0])
}

// secretCAName is the name of every CA that comes from a cluster's secret. It is part of ca.crt, so it
// never changes.
const secretCAName = "Fanfold cluster CA"

// explain turns a verification error into one that says what is wrong and how to fix it.
func explain(err error, cert *x509.Certificate) error {
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var name x509.HostnameError
	switch {
	case errors.As(err, &unknown):
		return fmt.Errorf("the certificate of %s was issued by a CA that is not in the local %s", ownerName(cert), CAFile)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && time.Now().Before(cert.NotBefore):
		return fmt.Errorf("the certificate of %s is not valid before %s: check the clocks", ownerName(cert), cert.NotBefore.Format(time.RFC3339))
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("the certificate of %s expired on %s; renew it with `fanfold tls renew`", ownerName(cert), cert.NotAfter.Format(time.RFC3339))
	case errors.As(err, &name) && cert.Issuer.CommonName == secretCAName:
		return fmt.Errorf("the certificate of %s is for %s, not for %s; behind a proxy or a forwarded port, "+
			"connect by a DNS name, for which the node issues a certificate", ownerName(cert), hosts(cert), name.Host)
	case errors.As(err, &name):
		return fmt.Errorf("the certificate of %s is for %s, not for %s; connect with one of those names, or add this one with `fanfold tls add`",
			ownerName(cert), hosts(cert), name.Host)
	}
	return err
}

func ownerName(cert *x509.Certificate) string {
	if who := Of(cert); who.Role != "" {
		return who.String()
	}
	return cert.Subject.String()
}

func hosts(cert *x509.Certificate) string {
	all := append([]string{}, cert.DNSNames...)
	for _, ip := range cert.IPAddresses {
		all = append(all, ip.String())
	}
	if len(all) == 0 {
		return "no address"
	}
	return strings.Join(all, ", ")
}
