package clustercmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/backupstore"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// checkBackupTarget examines the file that `fanfold backup FILE` is about to replace. The user
// named it, so replacing something other than a backup only warns, unless the loss would make
// backups or the cluster unusable. name is "" for a directory, in which nothing is replaced.
func checkBackupTarget(ctx context.Context, to *backupstore.Repository, name, keyFile, tlsDir string) error {
	if name == "" {
		return nil
	}
	path := to.Path(name)
	refuse := func(what string) error {
		return exit.With(exit.Usage, "give the backup another name",
			fmt.Errorf("%s is %s, and is not replaced", path, what))
	}
	var target os.FileInfo
	if to.Dir != "" {
		target, _ = os.Stat(path) // if it cannot be examined, writing reports why
	}
	switch {
	case to.Dir != "" && slices.Contains(nodeNames, name) && isNodeFile(path): // even if it is absent now
		return refuse("part of a node's data")
	case target == nil:
	case !target.Mode().IsRegular(): // a rename would remove a device or pipe, not write to it
		return refuse("not a regular file")
	case isFile(target, keyFile):
		return refuse("the key of this backup")
	}
	if !to.IsOtherFile(ctx, name) {
		return nil
	}
	switch {
	case target == nil:
	case tlsDir != "" && isFile(target, filepath.Join(tlsDir, certs.CAFile), filepath.Join(tlsDir, certs.CertFile)):
		return refuse("a certificate that this command uses")
	case isSecretFile(path):
		return refuse("a cluster's secret")
	case hasPrivateKey(path):
		return refuse("a private key")
	case isNodeFile(path):
		return refuse("part of a node's data")
	}
	to.Note("warning: replacing %s, which is not a backup", path)
	return nil
}

// isFile reports whether any of the paths leads to the target, however it is spelled or linked.
func isFile(target os.FileInfo, paths ...string) bool {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && os.SameFile(target, info) {
			return true
		}
	}
	return false
}

func isSecretFile(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return false
	}
	_, err := secret.Read(path)
	return err == nil
}

// hasPrivateKey reports whether a file has a PEM-encoded private key near its start.
func hasPrivateKey(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	start, _ := io.ReadAll(io.LimitReader(f, maxKeyBytes)) // whatever was read is searched
	return bytes.Contains(start, []byte("PRIVATE KEY-----"))
}

// nodeNames are the names that a node uses in its data directory (docs/formats.md).
var nodeNames = []string{"node.json", "LOCK", "amended.json", "ballast", "history", "raft", "state"}

// isNodeFile reports whether path is one of a node's files, or is in its state or log. It tries
// the path as given and resolved, because a link may lead into a data directory, or out of one.
func isNodeFile(path string) bool {
	given, err := filepath.Abs(path)
	if err != nil {
		return false
	}
	resolved, err := filepath.EvalSymlinks(given)
	return inDataDir(given) || (err == nil && inDataDir(resolved))
}

func inDataDir(path string) bool {
	for ; filepath.Dir(path) != path; path = filepath.Dir(path) {
		if !slices.Contains(nodeNames, filepath.Base(path)) {
			continue
		}
		_, errIdentity := os.Stat(filepath.Join(filepath.Dir(path), "node.json"))
		_, errState := os.Stat(filepath.Join(filepath.Dir(path), "state", "CURRENT"))
		if errIdentity == nil && errState == nil {
			return true
		}
	}
	return false
}
