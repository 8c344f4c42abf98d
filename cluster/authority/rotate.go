package authority

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// Step is a stage of a CA rotation.
type Step int

// The stages of a rotation. The directories must be distributed to their hosts after each one, so
// that a member trusts the new CA before it sees a certificate from it, and trusts the old CA for
// as long as it may see one of those.
const (
	Trusted  Step = iota + 1 // both CAs are trusted
	Signed                   // all certificates are signed by the new CA
	Replaced                 // only the new CA is trusted
)

// Rotate performs the next stage of a CA rotation, and returns it.
func (a *Authority) Rotate(lives time.Duration) (Step, error) {
	if err := a.checkRotation(); err != nil {
		return 0, err
	}
	next := filepath.Join(a.dir, nextFile)
	key, err := readKey(next)
	switch {
	case err == nil:
		if err := a.signBy(key); err != nil {
			return 0, err
		}
		if _, err := a.Renew(lives); err != nil {
			return 0, err
		}
		return Signed, errors.Join(atomicfile.Rename(next, filepath.Join(a.dir, keyFile)), a.trustEverywhere())
	case !errors.Is(err, fs.ErrNotExist):
		return 0, err
	case len(a.trusted) > 1:
		a.trusted = a.trusted[:1]
		return Replaced, a.trustEverywhere()
	}
	cert, key, err := newCA()
	if err != nil {
		return 0, err
	}
	a.trusted = append(a.trusted[:1:1], []*x509.Certificate{cert}...)
	return Trusted, errors.Join(a.trustEverywhere(), writeKey(next, key))
}

// trustEverywhere writes the trusted CAs to all directories.
func (a *Authority) trustEverywhere() error {
	members, err := a.Members()
	if err != nil {
		return err
	}
	errs := []error{a.writeTrusted(a.dir)}
	for _, m := range members {
		errs = append(errs, a.writeTrusted(filepath.Join(a.dir, m.Name)))
	}
	return errors.Join(errs...)
}
