// Package secret (server internals) derives a cluster's credentials from its one secret: the CA
// that nodes and operators authenticate each other with, and the key of its backups.
//
// A [File] is the content of a secret file, and a [Holder] is a process that keeps its own
// certificate current from one. docs/formats.md specifies the derivations. They must never change,
// because applications keep the CA's certificate and backups outlive the binary that wrote them.
package secret

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/backup"
)

const (
	prefix        = "fanfold-secret-1-"
	secretBytes   = 32
	checksumBytes = 4
	maxSecrets    = 8
	maxFileBytes  = 64 << 10
)

// ClosedHeader is set in the responses to ListTokens by a node that has the secret, to the value of
// [File.String]. Revoking the last token does not open such a node.
const ClosedHeader = "Fanfold-Closed"

// ExposedHeader is set in the full status of a node that listens beyond loopback, whatever address it
// advertises.
const ExposedHeader = "Fanfold-Exposed"

// FileHeader is set in a node's full status, to the value of [Holder.FileState] unless that is "".
const FileHeader = "Fanfold-Secret-File"

// The states of a running node's secret file that do not promise a restart.
const (
	FileUnusable = "unusable" // missing, unreadable or damaged
	FileCopied   = "copy"     // the node sees only systemd's copy, which outlives the original
)

// secret is 256 random bits.
type secret [secretBytes]byte

// line returns the secret as it is written in a file. The checksum rejects a passphrase, which
// anyone could guess offline from the CA's certificate, and a secret that was copied wrongly.
func (s secret) line() string {
	sum := sha256.Sum256(append([]byte(prefix), s[:]...))
	return prefix + hex.EncodeToString(s[:]) + hex.EncodeToString(sum[:checksumBytes])
}

func parseLine(line string) (s secret, ok bool) {
	raw, _ := hex.DecodeString(strings.TrimPrefix(line, prefix)) // the comparison covers any error
	copy(s[:], raw)
	return s, s.line() == line
}

// derive returns size bytes that reveal nothing about the secret, or about those of another purpose.
func (s secret) derive(purpose string, size int) []byte {
	key, err := hkdf.Key(sha256.New, s[:], nil, "fanfold 1 "+purpose, size)
	if err != nil {
		panic(err) // only for a size that HKDF does not support
	}
	return key
}

// id names the secret in logs and in the headers of backups. It is public.
func (s secret) id() string { return hex.EncodeToString(s.derive("id", 4)) }

// Create writes a new secret to a file that only its owner can read, and returns the secret's ID.
// It fails with fs.ErrExist rather than replace a file, which may be the only key to the backups.
func Create(path string) (id string, err error) {
	var s secret
	rand.Read(s[:])
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = fmt.Fprintf(f, "# Fanfold cluster secret %s\n%s\n", s.id(), s.line())
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	return s.id(), nil
}

// File is the content of a secret file. Its first secret signs and encrypts, and all its secrets are
// trusted and decrypt. It is immutable.
type File struct {
	secrets []secret // at least one
	// Exposed reports that every user of the machine may read the file.
	Exposed bool
}

// Read reads a secret file. Its errors never quote the content.
func Read(path string) (*File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's secret: %w", err)
	}
	defer f.Close()
	info, errStat := f.Stat()
	content, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err = errors.Join(err, errStat); err != nil {
		return nil, fmt.Errorf("cannot read the cluster's secret: %w", err)
	}
	secrets, err := parse(string(content))
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	exposed := runtime.GOOS != "windows" && info.Mode().Perm()&0o004 != 0
	return &File{secrets: secrets, Exposed: exposed}, nil
}

// CheckPrivate rejects a file that every user may read. Call it when a process starts, but not when it
// reloads the file: one changed mount must not stop all nodes.
func (f *File) CheckPrivate(path string) error {
	if !f.Exposed {
		return nil
	}
	return fmt.Errorf("every user of this machine can read the cluster's secret %s: run `chmod 600` on it, "+
		"or in Kubernetes mount it with `defaultMode: 0440`", path)
}

func parse(content string) (all []secret, err error) {
	if len(content) > maxFileBytes {
		return nil, fmt.Errorf("is not a secret file: it is larger than %d bytes", maxFileBytes)
	}
	for i, line := range strings.Split(content, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		s, ok := parseLine(line)
		switch {
		case !ok && strings.HasPrefix(line, prefix):
			return nil, fmt.Errorf("has a damaged secret on line %d: copy the file again", i+1)
		case !ok:
			return nil, fmt.Errorf("has something on line %d that `fanfold secret create` did not generate", i+1)
		case !slices.Contains(all, s):
			all = append(all, s)
		}
	}
	switch {
	case len(all) == 0:
		return nil, errors.New("has no secret: copy the cluster's; only a new cluster needs `fanfold secret create`")
	case len(all) > maxSecrets:
		return nil, fmt.Errorf("has %d secrets, and the maximum is %d", len(all), maxSecrets)
	}
	return all, nil
}

// Equal reports whether two files have the same secrets in the same order.
func (f *File) Equal(other *File) bool { return slices.Equal(f.secrets, other.secrets) }

// Includes reports whether f has every secret of other.
func (f *File) Includes(other *File) bool {
	lacks := func(s secret) bool { return !slices.Contains(f.secrets, s) }
	return !slices.ContainsFunc(other.secrets, lacks)
}

// String returns the IDs of the secrets, in order and separated by commas.
func (f *File) String() string {
	var ids []string
	for _, s := range f.secrets {
		ids = append(ids, s.id())
	}
	return strings.Join(ids, ",")
}

// BackupKey returns the key that encrypts with the first secret, and decrypts with any.
func (f *File) BackupKey() *backup.Key {
	var keys []backup.NamedKey
	for _, s := range f.secrets {
		keys = append(keys, backup.NamedKey{ID: s.id(), Secret: hex.EncodeToString(s.derive("backup key", 32))})
	}
	return backup.NewKeyRing(keys)
}
