// Package authority (server internals) is a small certificate authority (CA) for a cluster's mutual
// TLS. It keeps the CA in a directory, with a subdirectory for each node and client, which package
// certs reads. Operators who already have a CA do not need it.
package authority

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

const (
	keyFile  = "ca.key"
	nextFile = "ca-next.key" // key of a CA that is trusted but does not sign yet
	// caNamePrefix starts the common name of every CA that this package creates.
	caNamePrefix = "Fanfold CA "
	caLifetime   = 10 * 365 * 24 * time.Hour
	// backdated makes a new certificate valid on hosts whose clocks are behind.
	backdated = time.Hour
)

// Authority is a CA and its directory.
type Authority struct {
	dir     string
	trusted []*x509.Certificate // the signing CA first
	key     *ecdsa.PrivateKey
}

// Member is the subject of a certificate. For a node, Hosts are the host names and IP addresses at
// which it is reached.
type Member struct {
	certs.Identity
	Hosts   []string
	Expires time.Time
}

// Create creates a CA in a directory that has none. It writes nothing if that would overwrite a
// file, or if CheckFiles rejects the members that the caller is going to issue certificates to.
func Create(dir string, planned ...Member) (*Authority, error) {
	if _, err := os.Stat(filepath.Join(dir, certs.CAFile)); !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s already contains a CA: `fanfold tls add` issues a certificate, and `fanfold tls renew` renews all of them", dir)
	}
	for _, name := range []string{keyFile, certs.CAFile} {
		if path := filepath.Join(dir, name); present(path) {
			return nil, foreign(path)
		}
	}
	if err := (&Authority{dir: dir}).CheckFiles(planned...); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	cert, key, err := newCA()
	if err != nil {
		return nil, err
	}
	a := &Authority{dir: dir, trusted: []*x509.Certificate{cert}, key: key}
	return a, errors.Join(writeKey(filepath.Join(dir, keyFile), key), a.writeTrusted(dir))
}

// Open reads a CA that Create wrote.
func Open(dir string) (*Authority, error) {
	key, err := readKey(filepath.Join(dir, keyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s contains no CA (%s): create one with `fanfold tls init`", dir, keyFile)
	}
	if err != nil {
		return nil, err
	}
	trusted, err := readCertificates(filepath.Join(dir, certs.CAFile))
	if err != nil {
		return nil, err
	}
	a := &Authority{dir: dir, trusted: trusted}
	return a, a.signBy(key)
}

// signBy makes key the signing key, and moves its certificate to the front.
func (a *Authority) signBy(key *ecdsa.PrivateKey) error {
	at := slices.IndexFunc(a.trusted, func(c *x509.Certificate) bool { return key.PublicKey.Equal(c.PublicKey) })
	if at < 0 {
		return fmt.Errorf("%s contains no certificate that matches the CA key", filepath.Join(a.dir, certs.CAFile))
	}
	a.key = key
	a.trusted[0], a.trusted[at] = a.trusted[at], a.trusted[0]
	return nil
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9._-]{0,63}$`)

// Issue creates or replaces a member's certificate, valid for the given duration, and returns the
// member's directory. It writes nothing if CheckFiles rejects the member.
func (a *Authority) Issue(m Member, lives time.Duration) (dir string, err error) {
	if !namePattern.MatchString(m.Name) {
		return "", fmt.Errorf("invalid name %q: use 1 to 64 letters, digits, dots, dashes or underscores, not starting with a dot", m.Name)
	}
	if err := a.CheckFiles(m); err != nil {
		return "", err
	}
	dir = filepath.Join(a.dir, m.Name)
	if old, err := readMember(dir); err == nil && old.Role != m.Role {
		return "", fmt.Errorf("%s already belongs to a %s: choose another name", dir, old.Role)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	template, err := newTemplate(lives)
	if err != nil {
		return "", err
	}
	template.Subject = pkix.Name{CommonName: m.Name, OrganizationalUnit: []string{m.Role}, Organization: []string{"Fanfold"}}
	template.URIs = []*url.URL{m.URL()}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if m.Role == certs.Node {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range m.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.trusted[0], &key.PublicKey, a.key)
	if err != nil {
		return "", fmt.Errorf("certificate of %s: %w", m.Name, err)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return dir, errors.Join(a.writeTrusted(dir), writeKey(filepath.Join(dir, certs.KeyFile), key),
		writeFile(filepath.Join(dir, certs.CertFile), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644))
}

// Members returns the members that have a directory, sorted by name.
func (a *Authority) Members() ([]Member, error) {
	entries, err := os.ReadDir(a.dir)
	if err != nil {
		return nil, err
	}
	var all []Member
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		m, err := readMember(filepath.Join(a.dir, entry.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// Renew reissues the certificates of all members, with the same names and hosts.
func (a *Authority) Renew(lives time.Duration) ([]Member, error) {
	members, err := a.Members()
	if err != nil {
		return nil, err
	}
	if err := a.CheckFiles(members...); err != nil {
		return nil, err
	}
	for i := range members {
		if _, err := a.Issue(members[i], lives); err != nil {
			return nil, err
		}
		members[i].Expires = time.Now().Add(lives)
	}
	return members, nil
}

func readMember(dir string) (Member, error) {
	chain, err := readCertificates(filepath.Join(dir, certs.CertFile))
	if err != nil {
		return Member{}, err
	}
	m := Member{Identity: certs.Of(chain[0]), Hosts: slices.Clone(chain[0].DNSNames), Expires: chain[0].NotAfter}
	if m.Name != filepath.Base(dir) {
		return Member{}, fmt.Errorf("%s contains the certificate of %s", dir, m.Identity)
	}
	for _, ip := range chain[0].IPAddresses {
		m.Hosts = append(m.Hosts, ip.String())
	}
	return m, nil
}

func newCA() (*x509.Certificate, *ecdsa.PrivateKey, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template, err := newTemplate(caLifetime)
	if err != nil {
		return nil, nil, err
	}
	template.Subject = pkix.Name{
		CommonName:   caNamePrefix + template.NotBefore.UTC().Format(time.DateOnly),
		Organization: []string{"Fanfold"},
	}
	template.IsCA, template.BasicConstraintsValid, template.MaxPathLenZero = true, true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return cert, key, err
}

func newTemplate(lives time.Duration) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	if err != nil {
		return nil, err
	}
	now := time.Now()
	return &x509.Certificate{SerialNumber: serial, NotBefore: now.Add(-backdated), NotAfter: now.Add(lives)}, nil
}
