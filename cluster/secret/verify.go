package secret

import (
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// ErrOther reports a peer whose certificate comes from none of the secrets in the local file.
var ErrOther = errors.New("it has another secret")

// wrongClock is part of every error that blames a clock.
const wrongClock = "a wrong clock"

// BlamesClock reports whether a certificate was rejected for its validity period, on either side of
// a connection. It goes by the text, which is all that arrives from another node.
//
// Release 0.8 says "another secret, or a wrong clock". But a caller that reads this has accepted the
// node's certificate, so the two have a secret in common.
func BlamesClock(err error) bool { return err != nil && strings.Contains(err.Error(), wrongClock) }

// Verify checks a peer's certificates, which must not be empty. It returns ErrOther if they come from
// none of the secrets.
func (h *Holder) Verify(chain []*x509.Certificate) error { return verify(h.Current(), chain) }

// verify is certs.Set.Verify, with errors that fit a secret: there is no ca.crt to correct, and no
// certificate to renew.
func verify(set *certs.Set, chain []*x509.Certificate) error {
	err := set.Verify(chain, nil)
	if err == nil {
		return nil
	}
	if !validAtSomeTime(set, chain) {
		return ErrOther
	}
	return fmt.Errorf("one side has %s: %s issued its certificate at %s, and the clock of %s shows %s", wrongClock,
		certs.Of(chain[0]), chain[0].NotBefore.Add(backdated).UTC().Format(time.RFC3339),
		certs.Of(set.Cert.Leaf), time.Now().UTC().Format(time.RFC3339))
}

// validAtSomeTime verifies a chain without the leaf's dates. Choosing a time between them would fail
// for a machine that has started in 1970, before the CA is valid.
func validAtSomeTime(set *certs.Set, chain []*x509.Certificate) bool {
	options := x509.VerifyOptions{
		Roots:         set.Roots,
		Intermediates: x509.NewCertPool(),
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
		CurrentTime:   caNotBefore,
	}
	for _, cross := range chain[1:] {
		options.Intermediates.AddCert(cross)
	}
	leaf := *chain[0]
	leaf.NotBefore = caNotBefore
	leaf.NotAfter = caNotBefore
	_, err := leaf.Verify(options)
	return err == nil
}

// verifyNode is certs.Set.VerifyNode, with the errors of verify. crypto/tls has checked that the
// chain is not empty.
func verifyNode(set *certs.Set, chain []*x509.Certificate, id string) error {
	err := set.VerifyNode(chain, id)
	if err == nil {
		return nil
	}
	if chain[0].Issuer.CommonName != caName {
		return errors.New("its certificate does not come from a secret: start that node with --secret-file")
	}
	if cause := verify(set, chain); cause != nil {
		return cause
	}
	return err
}
