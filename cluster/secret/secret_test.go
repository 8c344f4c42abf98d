package secret

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// known is the secret with the bytes 0 to 31.
const known = "fanfold-secret-1-000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f8cd9fa73"

var other = secret{1}.line()

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, lines ...string) (path string) {
	path = filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600))
	return path
}

func read(t *testing.T, lines ...string) *File {
	file, err := Read(write(t, lines...))
	must(t, err)
	return file
}

// The ID and the keys were computed from docs/formats.md with Python's hmac.
func TestDerivations_NeverChange(t *testing.T) {
	file := read(t, "# a comment\r", "", known+"\r")
	if got := file.BackupKey().ID(); got != "d0539c32" {
		t.Errorf("ID %s", got)
	}
	key, err := file.secrets[0].caKey()
	must(t, err)
	raw, err := key.Bytes()
	must(t, err)
	if got := hex.EncodeToString(raw); got != "714c8bd328eeb671ec0a7c6406cd1b93f2d503c8207a4d14df3a44d20f38b01f" {
		t.Errorf("CA key %s", got)
	}
	text, err := file.CA()
	must(t, err)
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:8]) != "88f8565ee81ebbde" {
		t.Errorf("ca.crt has the hash %x:\n%s", sum[:8], text)
	}
	const passphrase = "b586e62b2fa36b16eb7cb94403c37f0cd31446837caa066d6509a88f6c0c7784"
	independent := backup.NewKeyRing([]backup.NamedKey{{ID: "d0539c32", Secret: passphrase}})
	must(t, decrypt(encrypt(t, independent), file.BackupKey()))
}

func encrypt(t *testing.T, key *backup.Key) []byte {
	var file bytes.Buffer
	w, err := backup.Changes.NewWriter(&file, backup.Header{}, key)
	must(t, err)
	must(t, w.Close())
	return file.Bytes()
}

func decrypt(file []byte, key *backup.Key) error {
	_, _, err := backup.Changes.NewReader(bytes.NewReader(file), key)
	return err
}

func TestBackupKey_FirstEncryptsAndAllDecrypt(t *testing.T) {
	key := read(t, known, other).BackupKey()
	file := encrypt(t, key)
	must(t, decrypt(file, read(t, other, known).BackupKey()))
	err := decrypt(file, read(t, other).BackupKey())
	if !errors.Is(err, backup.ErrKey) || !strings.Contains(err.Error(), "d0539c32") {
		t.Errorf("without its secret: %v", err)
	}
	if err := decrypt(encrypt(t, nil), key); !errors.Is(err, backup.ErrKey) {
		t.Errorf("an unencrypted file: %v", err)
	}
}

func TestRead_RejectsWhatWasNotGenerated(t *testing.T) {
	many := ""
	for i := range maxSecrets + 1 {
		many += secret{byte(i)}.line() + "\n"
	}
	for name, content := range map[string]string{
		"empty":          "",
		"passphrase":     "correct horse battery staple",
		"without prefix": strings.TrimPrefix(known, prefix),
		"truncated":      known[:len(known)-1],
		"mistyped":       strings.Replace(known, "0a", "0b", 1),
		"run together":   known + other,
		"too many":       many,
		"too large":      known + strings.Repeat("\n", maxFileBytes),
	} {
		_, err := Read(write(t, content))
		if err == nil || strings.Contains(err.Error(), "horse") || strings.Contains(err.Error(), "00010203") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCreate_IsPrivateRandomAndNeverReplaces(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	id, err := Create(path)
	must(t, err)
	if _, err := Create(path); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the second time: %v", err)
	}
	file, err := Read(path)
	must(t, err)
	second, err := Create(path + "2")
	must(t, err)
	if file.Exposed || file.secrets[0].id() != id || second == id {
		t.Errorf("exposed: %t; %v; IDs %s and %s", file.Exposed, file, id, second)
	}
}

// connect runs a handshake with a node, and returns the errors of both sides.
func connect(node *Holder, dial func(net.Conn) error) (errClient, errNode error) {
	here, there := net.Pipe()
	served := make(chan error)
	go func() {
		defer there.Close()
		conn := tls.Server(there, node.ServerConfig())
		err := conn.Handshake()
		if chain := conn.ConnectionState().PeerCertificates; err == nil && len(chain) > 0 {
			err = node.Current().Verify(chain, nil)
		}
		served <- err
	}()
	// A pipe has no buffer, so a client that sends an alert would wait for a node that is still writing.
	_ = here.SetDeadline(time.Now().Add(time.Second))
	errClient = dial(here)
	_, _ = io.Copy(io.Discard, here)
	_ = here.Close()
	return errClient, <-served
}

func asNode(t *testing.T, h *Holder, id string) func(net.Conn) error {
	return func(conn net.Conn) error {
		_, err := h.DialedNode(t.Context(), conn, id)
		return err
	}
}

func openNode(t *testing.T, id string, lines ...string) *Holder {
	h, err := OpenNode(write(t, lines...), id)
	must(t, err)
	return h
}

// The application is an SDK client that has nothing but the first day's ca.crt.
func TestHolder_RenewsItsCertificateForYears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := openNode(t, "a", known), openNode(t, "b", known)
		dir := t.TempDir()
		text, err := a.File().CA()
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, certs.CAFile), text, 0o644))
		application, err := certs.Open(dir)
		must(t, err)
		must(t, os.Remove(b.path)) // an unreadable file must not stop renewals
		for range 12 * 365 / 45 {
			time.Sleep(45 * 24 * time.Hour)
			must(t, errors.Join(connect(a, asNode(t, b, "a"))))
			must(t, errors.Join(connect(a, func(conn net.Conn) error {
				_, err := application.Dialed(t.Context(), conn, "any-name.example:7400", "")
				return err
			})))
			if left := time.Until(b.Current().Cert.Leaf.NotAfter); left < lifetime-renewAfter {
				t.Fatalf("the certificate has only %v left", left)
			}
		}
	})
}

func TestHolder_FollowsTheStepsOfAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := openNode(t, "a", known), openNode(t, "b", known)
		evicted := openNode(t, "c", known)
		for _, step := range [][]string{{other, known}, {other}} {
			for _, h := range []*Holder{a, b} {
				must(t, os.WriteFile(h.path, []byte(strings.Join(step, "\n")), 0o600))
				time.Sleep(ReloadInterval)
				must(t, errors.Join(connect(a, asNode(t, b, "a"))))
				must(t, errors.Join(connect(b, asNode(t, a, "b"))))
				if changed, err := h.Look(); !changed || err != nil {
					t.Errorf("Look has missed a change that Current saw: %v", err)
				}
			}
		}
		if a.Current().Verify([]*x509.Certificate{evicted.Current().Cert.Leaf}, nil) == nil {
			t.Error("the old secret is still accepted")
		}
		if errClient, _ := connect(evicted, asNode(t, a, "c")); !errors.Is(errClient, ErrOther) {
			t.Errorf("dialing a node with the old secret: %v", errClient)
		}
		if errClient, _ := connect(b, asNode(t, a, "c")); errClient == nil {
			t.Error("b was accepted as c")
		}
	})
}

func TestVerify_BlamesTheClockOnlyForItsOwnSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours := []*x509.Certificate{openNode(t, "b", known).Current().Cert.Leaf}
		theirs := []*x509.Certificate{openNode(t, "b", other).Current().Cert.Leaf}
		time.Sleep(2 * lifetime)
		a := openNode(t, "a", known)
		if err := a.Verify(ours); !BlamesClock(err) {
			t.Errorf("an expired certificate of the same secret: got %v, want a wrong clock", err)
		}
		if err := a.Verify(theirs); !errors.Is(err, ErrOther) {
			t.Errorf("an expired certificate of another secret: got %v, want %v", err, ErrOther)
		}
	})
}
