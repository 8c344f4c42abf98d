package clustercmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/backupstore"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
)

// checkBackupTarget rejects the local paths that `fanfold backup FILE` must not take even if they are
// absent or empty. The repository protects every file that has content.
func checkBackupTarget(to *backupstore.Repository, name string) error {
	if name == "" || to.Dir == "" {
		return nil
	}
	path := to.Path(name)
	refuse := func(what string) error {
		return exit.With(exit.Usage, "give the backup another name",
			fmt.Errorf("%s is %s, and is not replaced", path, what))
	}
	if isNodeFile(path) {
		return refuse("part of a node's data")
	}
	// A rename would remove a device or pipe, not write to it.
	if target, err := os.Stat(path); err == nil && !target.Mode().IsRegular() {
		return refuse("not a regular file")
	}
	return nil
}

func isSecretFile(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return false
	}
	_, err := secret.Read(path)
	return err == nil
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
