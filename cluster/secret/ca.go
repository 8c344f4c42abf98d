package secret

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const (
	caName = "Fanfold cluster CA"
	// lifetime is long because a connection is closed when its certificate expires. A short one would
	// protect nothing: the key exists only in a process that also has the secret.
	lifetime = 365 * 24 * time.Hour
	// renewAfter keeps a certificate far from the warnings about expiry.
	renewAfter = 30 * 24 * time.Hour
	// backdated makes a new certificate valid on hosts whose clocks are behind.
	backdated = 24 * time.Hour
)

// caNotBefore is when every CA becomes valid.
var caNotBefore = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// authority is the CA of one secret.
type authority struct {
	key  *ecdsa.PrivateKey
	cert *x509.Certificate
}

// caKey derives the CA's key. About one candidate in 2^32 is outside the curve's range.
func (s secret) caKey() (key *ecdsa.PrivateKey, err error) {
	for attempt := range 16 {
		key, err = ecdsa.ParseRawPrivateKey(elliptic.P256(), s.derive(fmt.Sprint("ca key ", attempt), 32))
		if err == nil {
			break
		}
	}
	return key, err
}

// authority derives the CA. Every field of its certificate is fixed or derived, so that all machines
// arrive at the same one. It never expires, because nothing could renew the applications' copies.
func (s secret) authority() (authority, error) {
	key, err := s.caKey()
	if err != nil {
		return authority{}, err
	}
	public, err := key.PublicKey.Bytes()
	if err != nil {
		return authority{}, err
	}
	sum := sha256.Sum256(public)
	template := &x509.Certificate{
		SerialNumber: new(big.Int).SetBytes(sum[:16]),
		Subject:      pkix.Name{CommonName: caName, Organization: []string{"Fanfold"}},
		// While a secret is being changed, this is what tells its CA from the other.
		SubjectKeyId:          sum[:20],
		NotBefore:             caNotBefore,
		NotAfter:              time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLen:            1, // for the certificates of vouchFor
		KeyUsage:              x509.KeyUsageCertSign,
	}
	// Without a source of randomness, ECDSA signs deterministically (RFC 6979).
	der, err := x509.CreateCertificate(nil, template, template, &key.PublicKey, key)
	if err != nil {
		return authority{}, err
	}
	cert, err := x509.ParseCertificate(der)
	return authority{key: key, cert: cert}, err
}

func (f *File) authorities() (all []authority, err error) {
	for _, s := range f.secrets {
		ca, err := s.authority()
		if err != nil {
			return nil, fmt.Errorf("cannot derive the CA of secret %s: %w", s.id(), err)
		}
		all = append(all, ca)
	}
	return all, nil
}

// CA returns the content of ca.crt: the certificate of each secret's CA, in PEM. It is public.
func (f *File) CA() (text []byte, err error) {
	all, err := f.authorities()
	for _, ca := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})...)
	}
	return text, err
}

// issue returns the trusted CAs, and a new certificate that the first has signed. Its chain leads to
// each of the CAs, so a peer that trusts only one of them accepts it. That lets a new secret sign at
// once, on one machine after another, before applications have its CA.
func (f *File) issue(who certs.Identity, hosts []string) (*certs.Set, error) {
	all, err := f.authorities()
	if err != nil {
		return nil, err
	}
	set := &certs.Set{Roots: x509.NewCertPool()}
	for _, ca := range all {
		set.Roots.AddCert(ca.cert)
	}
	set.Cert, err = all[0].issue(who, hosts)
	if err != nil {
		return nil, fmt.Errorf("cannot issue the certificate of %s: %w", who, err)
	}
	for _, ca := range all[1:] {
		cross, err := ca.vouchFor(all[0])
		if err != nil {
			return nil, fmt.Errorf("cannot cross-sign the CA: %w", err)
		}
		set.Cert.Certificate = append(set.Cert.Certificate, cross)
	}
	return set, nil
}

// vouchFor cross-signs another CA's certificate.
func (ca authority) vouchFor(other authority) (der []byte, err error) {
	template := *other.cert
	template.SerialNumber = nil // a random one
	template.MaxPathLen = 0
	template.MaxPathLenZero = true
	template.AuthorityKeyId = ca.cert.SubjectKeyId // omitted by default, because the subjects are equal
	return x509.CreateCertificate(rand.Reader, &template, ca.cert, other.cert.PublicKey, ca.key)
}

func (ca authority) issue(who certs.Identity, hosts []string) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	template := &x509.Certificate{ // CreateCertificate draws the serial number
		Subject:     pkix.Name{CommonName: who.Name, OrganizationalUnit: []string{who.Role}},
		URIs:        []*url.URL{who.URL()},
		NotBefore:   now.Add(-backdated),
		NotAfter:    now.Add(lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if who.Role == certs.Node {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, err
}

// renewalDue reports whether a certificate should be replaced. That includes one that was issued
// while the clock was ahead, which is not valid yet once the clock has been corrected.
func renewalDue(leaf *x509.Certificate) bool {
	age := time.Since(leaf.NotBefore.Add(backdated))
	return age >= renewAfter || age < -time.Minute
}
