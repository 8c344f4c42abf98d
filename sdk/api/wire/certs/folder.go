// Package certs reads the certificates of one member of a cluster, a node or a client, from a folder, and reads them again when
// they change. Nodes, the SDK and the command line use it; package authority makes such folders.
//
// The folder has the names that Kubernetes gives the files of a secret, so that one can be mounted as it is.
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

// The files of a folder, all PEM.
const (
	CAFile   = "ca.crt"  // whom to trust: one CA, or several while one takes the place of another
	CertFile = "tls.crt" // who the owner is, with what is between it and the CA
	KeyFile  = "tls.key" // the key of that
)

const (
	lookEvery = time.Second // how long what was read is used without another look at the files
	fileMax   = 1 << 20
)

// Folder is a folder of certificates. Its methods are safe for concurrent use.
type Folder struct {
	dir string

	mu      sync.Mutex // guards what follows
	set     *Set
	sum     [sha256.Size]byte // of the files that were read last, good or not
	looked  time.Time
	trouble error // why the files that are there now are not used
}

// Set is what a folder held at one time.
type Set struct {
	Roots *x509.CertPool   // nil: the system's, for a client without ca.crt
	Cert  *tls.Certificate // nil: a client that shows none
}

// Open reads a folder. It may lack the certificate with its key, or the CA; a node needs all.
func Open(dir string) (*Folder, error) {
	f := &Folder{dir: dir}
	set, sum, err := read(dir)
	if err != nil {
		return nil, err
	}
	f.set, f.sum, f.looked = set, sum, time.Now()
	return f, nil
}

// OpenNode is Open for a node, which needs all three files, and a certificate that says which node it is.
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
	if err := set.Verify([]*x509.Certificate{set.Cert.Leaf}, set.between()); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, CertFile), err)
	}
	return f, nil
}

// Dir is where the files are.
func (f *Folder) Dir() string { return f.dir }

// Current is what the folder holds, as of a moment ago. Files that do not fit together, as in the middle of a change, do not count:
// what was there before does.
func (f *Folder) Current() *Set {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.looked) >= lookEvery {
		f.look()
	}
	return f.set
}

// Look reads the files now, and says whether they are others than before; err is why those that are there are not used.
func (f *Folder) Look() (changed bool, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before := f.set
	f.look()
	return f.set != before, f.trouble
}

// look reads the files. Precondition: mu is held.
func (f *Folder) look() {
	f.looked = time.Now()
	set, sum, err := read(f.dir)
	if err == nil && sum == f.sum && f.trouble == nil {
		return
	}
	f.trouble = err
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

// readFile returns nil for a file that is not there.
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
	if !info.Mode().IsRegular() || info.Size() > fileMax {
		return nil, fmt.Errorf("%s is not a file of at most %d bytes", path, fileMax)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("certificates: %w", err)
	}
	return content, nil
}

// between are the certificates of the owner's file that lead from its own to the CA.
func (s *Set) between() []*x509.Certificate {
	var all []*x509.Certificate
	for _, der := range s.Cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			all = append(all, c)
		}
	}
	return all
}
