package authority

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// ErrForeign is returned instead of overwriting a key or certificate that the CA did not issue.
// Other tools use the same file names, and a private key cannot be recovered.
var ErrForeign = errors.New("nothing was written")

func foreign(path string) error {
	return fmt.Errorf("%s would be overwritten, but this CA did not issue it, so %w: move it away, "+
		"or choose another name or directory", path, ErrForeign)
}

// present reports whether path may exist, even as a broken link.
func present(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// CheckFiles returns ErrForeign if issuing a certificate to any of the members would overwrite a
// file that the CA did not issue. Call it before the first of several calls of Issue.
func (a *Authority) CheckFiles(members ...Member) error {
	for _, m := range members {
		if !namePattern.MatchString(m.Name) {
			continue // Issue rejects the name
		}
		if err := a.checkDir(filepath.Join(a.dir, m.Name)); err != nil {
			return err
		}
	}
	return nil
}

// checkDir checks the three files of a member's directory.
func (a *Authority) checkDir(dir string) error {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return foreign(dir)
	}
	var issued *x509.Certificate
	if path := filepath.Join(dir, certs.CertFile); present(path) {
		chain, err := readCertificates(path)
		if err != nil || !a.issued(chain[0]) {
			return notOurs(path, err)
		}
		issued = chain[0]
	}
	if path := filepath.Join(dir, certs.KeyFile); present(path) {
		key, err := readKey(path)
		if err != nil || issued == nil || !key.PublicKey.Equal(issued.PublicKey) {
			return notOurs(path, err)
		}
	}
	if path := filepath.Join(dir, certs.CAFile); present(path) {
		listed, err := readCertificates(path)
		// After an interrupted rotation, a member may still list the CA that was replaced.
		lost := slices.ContainsFunc(listed, func(c *x509.Certificate) bool {
			return !slices.ContainsFunc(a.trusted, c.Equal) && (issued == nil || !createdHere(c))
		})
		if err != nil || lost {
			return notOurs(path, err)
		}
	}
	return nil
}

// notOurs returns the error for a file that is not known to be the CA's. err is from reading it.
func notOurs(path string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return err
	}
	return foreign(path)
}

// issued reports whether this CA signed a certificate, or its predecessor or successor in a
// rotation. Another CA that an operator has added to the trusted ones does not count.
func (a *Authority) issued(cert *x509.Certificate) bool {
	for i, ca := range a.trusted {
		if (i == 0 || createdHere(ca)) && cert.CheckSignatureFrom(ca) == nil {
			return true
		}
	}
	return false
}

// createdHere reports whether a CA certificate has the form that this package writes.
func createdHere(ca *x509.Certificate) bool {
	return strings.HasPrefix(ca.Subject.CommonName, caNamePrefix) &&
		slices.Equal(ca.Subject.Organization, []string{"Fanfold"})
}

// checkRotation checks all that a rotation overwrites in any of its stages, so that it is refused
// before it starts. It ends by discarding the signing key and all CA certificates but the new one.
func (a *Authority) checkRotation() error {
	for _, ca := range a.trusted {
		if !createdHere(ca) {
			return fmt.Errorf("a rotation would discard the CA %q in %s, which `fanfold tls` did not create, so %w: "+
				"rotate it with the tool that created it, or remove it from that file",
				ca.Subject, filepath.Join(a.dir, certs.CAFile), ErrForeign)
		}
	}
	members, err := a.Members()
	if err != nil {
		return err
	}
	return a.CheckFiles(members...)
}
