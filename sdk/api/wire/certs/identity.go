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

// Identity is who a certificate is for, by a URI among its names: fanfold://node/n1 or fanfold://client/alice. A role is needed
// beside the CA: whoever may submit a job must not be able to speak as a node.
type Identity struct{ Role, Name string }

const scheme = "fanfold"

// URL is how the identity stands in a certificate.
func (i Identity) URL() *url.URL { return &url.URL{Scheme: scheme, Host: i.Role, Path: "/" + i.Name} }

func (i Identity) String() string {
	if i.Role == "" {
		return "nobody that Fanfold knows"
	}
	return i.Role + " " + i.Name
}

// Of reads the identity of a certificate; the zero Identity when it has none, or more than one.
func Of(cert *x509.Certificate) (who Identity) {
	if cert == nil {
		return who
	}
	for _, u := range cert.URIs {
		if u.Scheme != scheme {
			continue
		}
		name := strings.TrimPrefix(u.Path, "/")
		if who.Role != "" || u.Host != Node && u.Host != Client || name == "" || strings.Contains(name, "/") {
			return Identity{}
		}
		who = Identity{u.Host, name}
	}
	return who
}

// Verify says whether a certificate leads to a CA of the set, and is valid now. between are those that came with it.
func (s *Set) Verify(chain []*x509.Certificate, between []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("no certificate was presented")
	}
	pool := x509.NewCertPool()
	for _, c := range append(between, chain[1:]...) {
		pool.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: s.Roots, Intermediates: pool, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	return inWords(err, chain[0])
}

// inWords says what is wrong with a certificate, and what to do about it.
func inWords(err error, cert *x509.Certificate) error {
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var name x509.HostnameError
	switch {
	case errors.As(err, &unknown):
		return fmt.Errorf("the certificate of %s was issued by a CA that is not in the local %s", named(cert), CAFile)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired && time.Now().Before(cert.NotBefore):
		return fmt.Errorf("the certificate of %s is not valid before %s: check the clocks", named(cert), cert.NotBefore.Format(time.RFC3339))
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("the certificate of %s expired on %s; renew it with `fanfold tls renew`", named(cert), cert.NotAfter.Format(time.RFC3339))
	case errors.As(err, &name):
		return fmt.Errorf("the certificate of %s is for %s, not for %s; connect with one of those names, or add this one with `fanfold tls add`",
			named(cert), hosts(cert), name.Host)
	}
	return err
}

func named(cert *x509.Certificate) string {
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
