// Package certs (SDK plumbing) loads the TLS certificates of a node or a client from a directory,
// and reloads them when they change. A [Folder] is such a directory, a [Set] its contents at one
// time, and an [Identity] the owner of a certificate. Nodes, the SDK and the command line use the
// package; package authority creates the directories.
//
// The files have the names of a Kubernetes TLS secret, so one can be mounted unchanged.
package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// The files of a certificate directory, all in PEM.
const (
	CAFile   = "ca.crt"  // the trusted CA, or several during a rotation
	CertFile = "tls.crt" // the owner's certificate, followed by any intermediates
	KeyFile  = "tls.key" // the certificate's private key
)

const (
	reloadInterval = time.Second // how long loaded files are used before they are read again
	maxFileBytes   = 1 << 20
)

// Folder is a certificate directory. Its methods are safe for concurrent use.
type Folder struct {
	dir string

	mu       sync.Mutex // guards the fields below
	set      *Set
	sum      [sha256.Size]byte // hash of the files behind set
	lastRead time.Time
	loadErr  error // why the files on disk are not in use
}

// Set is the contents of a certificate directory at one time.
type Set struct {
	Roots *x509.CertPool   // nil selects the system's roots, for a client without ca.crt
	Cert  *tls.Certificate // nil for a client without a certificate
}

// Open loads a certificate directory. It may lack either the CA, or the certificate and its key.
func Open(dir string) (*Folder, error) {
	f := &Folder{dir: dir}
	set, sum, err := read(dir)
	if err != nil {
		return nil, err
	}
	f.set, f.sum, f.lastRead = set, sum, time.Now()
	return f, nil
}

// OpenNode is like [Open], but requires all three files and a valid certificate of the node id.
func OpenNode(dir, id string) (*Folder, error) {
	f, err := Open(dir)
	if err != nil {
		return nil, err
	}
	set := f.Current()
	if set.Cert == nil || set.Roots == nil {
		return nil, fmt.Errorf("%s: a node needs %s, %s and %s; create them with `fanfold tls init`", dir, CAFile, CertFile, KeyFile)
	}
	if who := Of(set.Cert.Leaf); who != (Identity{Node, id}) {
		return nil, fmt.Errorf("%s is the certificate of %s, not of node %s: it needs the URI %s among its names; create one with `fanfold tls add`",
			filepath.Join(dir, CertFile), who, id, Identity{Node, id}.URL())
	}
	if err := set.Verify([]*x509.Certificate{set.Cert.Leaf}, set.intermediates()); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, CertFile), err)
	}
	return f, nil
}

// Dir returns the directory's path.
func (f *Folder) Dir() string { return f.dir }

// Current returns the certificates, which it reloads at most once a second. If the files are
// invalid or inconsistent, as in the middle of a rotation, it returns the last valid set.
func (f *Folder) Current() *Set {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.lastRead) >= reloadInterval {
		f.reload()
	}
	return f.set
}

// Look reloads the files now and reports whether the set has changed. An error says why the files
// on disk are not in use.
func (f *Folder) Look() (changed bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.set
	f.reload()
	return f.set != before, f.loadErr
}

// reload reads the files. The caller holds f.mu.
func (f *Folder) reload() {
	f.lastRead = time.Now()
	set, sum, err := read(f.dir)
	if err == nil && sum == f.sum && f.loadErr == nil {
		return
	}
	f.loadErr = err
	if err == nil {
		f.set, f.sum = set, sum
	}
}

func read(dir string) (*Set, [sha256.Size]byte, error) {
	var files [3][]byte
	hash := sha256.New()
	found := false
	for i, name := range []string{CAFile, CertFile, KeyFile} {
		content, err := readFile(filepath.Join(dir, name))
		if err != nil {
			return nil, [sha256.Size]byte{}, err
		}
		found = found || content != nil
		files[i] = content
		_, _ = fmt.Fprintf(hash, "%d ", len(content))
		hash.Write(content)
	}
	sum := [sha256.Size]byte(hash.Sum(nil))
	if !found {
		return nil, sum, fmt.Errorf("%s has neither %s nor %s: specify a certificate directory created by `fanfold tls init`", dir, CAFile, CertFile)
	}
	set := &Set{}
	if files[0] != nil {
		set.Roots = x509.NewCertPool()
		if !set.Roots.AppendCertsFromPEM(files[0]) {
			return nil, sum, fmt.Errorf("%s contains no PEM certificate", filepath.Join(dir, CAFile))
		}
	}
	if files[1] == nil && files[2] == nil {
		return set, sum, nil
	}
	if files[1] == nil || files[2] == nil {
		return nil, sum, fmt.Errorf("%s has only one of %s and %s: both are required", dir, CertFile, KeyFile)
	}
	pair, err := tls.X509KeyPair(files[1], files[2])
	if err != nil {
		return nil, sum, fmt.Errorf("%s and %s: %w", filepath.Join(dir, CertFile), KeyFile, err)
	}
	set.Cert = &pair
	return set, sum, nil
}

// readFile returns nil if the file does not exist but its directory does.
func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Dir(path)); err != nil {
			return nil, fmt.Errorf("certificates: %w", err)
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("certificates: %w", err)
	}
	if !info.Mode().IsRegular() || info.Size() > maxFileBytes {
		return nil, fmt.Errorf("%s is not a file of at most %d bytes", path, maxFileBytes)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("certificates: %w", err)
	}
	return content, nil
}

// intermediates returns the certificates that follow the owner's own in its file.
func (s *Set) intermediates() []*x509.Certificate {
	var all []*x509.Certificate
	for _, der := range s.Cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			all = append(all, c)
		}
	}
	return all
}
