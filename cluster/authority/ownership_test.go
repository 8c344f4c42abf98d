package authority

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func node(name string) Member { return Member{Role: certs.Node, Name: name} }

// withNodes creates a CA with the members a and web.
func withNodes(t *testing.T) *Authority {
	ca, err := Create(t.TempDir())
	must(t, err)
	for _, name := range []string{"a", "web"} {
		_, err = ca.Issue(node(name), time.Hour)
		must(t, err)
	}
	return ca
}

func contents(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		all[name] = string(content)
		return err
	}))
	return all
}

// refuses checks that change fails with ErrForeign, and leaves the directory as it was.
func refuses(t *testing.T, what, dir string, change func() (any, error)) {
	t.Helper()
	before := contents(t, dir)
	if _, err := change(); !errors.Is(err, ErrForeign) {
		t.Errorf("%s: %v", what, err)
	}
	if !maps.Equal(before, contents(t, dir)) {
		t.Errorf("%s has written files", what)
	}
}

// otherCA returns a CA as another tool would create it.
func otherCA(t *testing.T) *Authority {
	template, key, err := newCA()
	must(t, err)
	template.RawSubject = nil
	template.Subject = pkix.Name{CommonName: "Example Corp"}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	must(t, err)
	cert, err := x509.ParseCertificate(der)
	must(t, err)
	ca := &Authority{dir: t.TempDir(), trusted: []*x509.Certificate{cert}, key: key}
	must(t, errors.Join(writeKey(filepath.Join(ca.dir, keyFile), key), ca.writeTrusted(ca.dir)))
	_, err = ca.Issue(node("web"), time.Hour)
	must(t, err)
	return ca
}

func TestCreate_OverwritesNothing(t *testing.T) {
	for _, name := range []string{"ca.key", "web", "web/tls.key", "web/tls.crt", "web/ca.crt"} {
		dir := t.TempDir()
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte("another tool's"), 0o600))
		refuses(t, name, dir, func() (any, error) { return Create(dir, node("a"), node("web")) })
	}
}

func TestAuthority_OverwritesOnlyWhatItIssued(t *testing.T) {
	theirs := contents(t, otherCA(t).dir)
	ca := withNodes(t)
	ours := contents(t, ca.dir)
	for _, name := range []string{"web/tls.key", "web/tls.crt", "web/ca.crt"} {
		path := filepath.Join(ca.dir, name)
		must(t, os.WriteFile(path, []byte(theirs[name]), 0o600))
		refuses(t, "issue over "+name, ca.dir, func() (any, error) { return ca.Issue(node("web"), time.Hour) })
		refuses(t, "renew over "+name, ca.dir, func() (any, error) { return ca.Renew(time.Hour) })
		refuses(t, "rotate over "+name, ca.dir, func() (any, error) { return ca.Rotate(time.Hour) })
		must(t, os.WriteFile(path, []byte(ours[name]), 0o600))
	}

	// A member that has missed stages of a rotation is still the CA's.
	for want := Trusted; want <= Replaced; want++ {
		must(t, os.WriteFile(filepath.Join(ca.dir, "web/ca.crt"), []byte(ours["web/ca.crt"]), 0o600))
		reopened, err := Open(ca.dir)
		must(t, err)
		if step, err := reopened.Rotate(time.Hour); step != want || err != nil {
			t.Fatalf("step %d, %v; want %d", step, err, want)
		}
	}
}

func TestRotate_KeepsTheKeyOfAnotherToolsCA(t *testing.T) {
	ca := otherCA(t)
	_, err := ca.Renew(time.Hour)
	must(t, err)
	refuses(t, "rotate", ca.dir, func() (any, error) { return ca.Rotate(time.Hour) })
}
