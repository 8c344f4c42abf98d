package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/durable"
)

// identity is who the owner of a data directory is, in node.json. It keeps a directory from being
// started under another name, with which it could vote twice, or in another cluster.
type identity struct {
	Format  int    `json:"format"`
	Node    string `json:"node"`
	Cluster string `json:"cluster,omitempty"` // hex, 128 bits; empty until the node has learnt it
	Joining bool   `json:"joining,omitempty"` // it has asked to be taken in
	Removed bool   `json:"removed,omitempty"` // it was removed from the cluster, for good
	// Diverged is the log index at which the state differed from the majority's (diverged.go). The
	// checksum omits it, so that an older binary can still read the file.
	Diverged uint64 `json:"diverged,omitempty"`
	Sum      uint32 `json:"sum,omitempty"` // a checksum of the others; 0 in files of before it was kept
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (id identity) sum() uint32 {
	content := fmt.Appendf(nil, "%d %q %q %t", id.Format, id.Node, id.Cluster, id.Joining)
	if id.Removed { // other files have the sum that they always had
		content = append(content, " removed"...)
	}
	return crc32.Checksum(content, castagnoli)
}

const (
	identityFile   = "node.json"
	identityFormat = 1
	lockFile       = "LOCK"
)

// lockDataDir keeps a second process out.
func lockDataDir(fs vfs.FS, dir string) (io.Closer, error) {
	if err := durable.MakeDir(fs, dir); err != nil {
		return nil, err
	}
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil, fmt.Errorf("%w (%s is locked: %v); stop it, or give this node its own directory", ErrInUse, dir, err)
	}
	return lock, nil
}

// readIdentity reads node.json; found is false in a fresh directory.
func readIdentity(fs vfs.FS, dir string) (id identity, found bool, err error) {
	content, err := durable.ReadFile(fs, fs.PathJoin(dir, identityFile))
	if errors.Is(err, os.ErrNotExist) {
		return identity{}, false, nil
	}
	if err != nil {
		return identity{}, false, err
	}
	if err := json.Unmarshal(content, &id); err != nil {
		return identity{}, false, fmt.Errorf("cluster: %s in %s: %w: %v", identityFile, dir, durable.ErrCorrupt, err)
	}
	if id.Sum != 0 && id.Sum != id.sum() {
		return identity{}, false, fmt.Errorf("cluster: %s in %s: %w", identityFile, dir, durable.Corruptf("checksum mismatch"))
	}
	if id.Format > identityFormat {
		return identity{}, false, &ExitError{Code: ExitVersion, Reason: fmt.Sprintf("the data directory %s has format %d, written by a newer version; this binary supports up to %d", dir, id.Format, identityFormat)}
	}
	return id, true, nil
}

func writeIdentity(fs vfs.FS, dir string, id identity) error {
	id.Format = identityFormat
	id.Sum = id.sum()
	content, err := json.Marshal(id)
	if err != nil {
		return err
	}
	return durable.WriteFile(fs, dir, identityFile, append(content, '\n'))
}
