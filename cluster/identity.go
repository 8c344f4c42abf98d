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

// Identity is the content of node.json, which names the owner of a data directory. It prevents
// starting the directory under another node ID, with which it could vote twice, or in another
// cluster.
type datadir_Identity struct {
	Format  int    `json:"format"`
	Node    string `json:"node"`
	Cluster string `json:"cluster,omitempty"` // 128 bits in hex; empty until the node learns it
	Joining bool   `json:"joining,omitempty"` // the node is joining and is not a voter yet
	Removed bool   `json:"removed,omitempty"` // the node was permanently removed
	// Diverged is the log index at which the state differed from the majority's. The checksum omits
	// it, so that an older binary can still read the file.
	Diverged uint64 `json:"diverged,omitempty"`
	Sum      uint32 `json:"sum,omitempty"` // checksum; 0 in files written by older versions
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum computes the value of Sum.
func (id datadir_Identity) Checksum() uint32 {
	content := fmt.Appendf(nil, "%d %q %q %t", id.Format, id.Node, id.Cluster, id.Joining)
	if id.Removed { // added only when set, so that older checksums stay valid
		content = append(content, " removed"...)
	}
	return crc32.Checksum(content, castagnoli)
}

const (
	datadir_IdentityFile   = "node.json"
	datadir_IdentityFormat = 1
	lockFile               = "LOCK"
)

// Lock creates the data directory if necessary, and locks it against other processes.
func datadir_Lock(fs vfs.FS, dir string) (io.Closer, error) {
	if err := durable.MakeDir(fs, dir); err != nil {
		return nil, err
	}
	lock, err := fs.Lock(fs.PathJoin(dir, lockFile))
	if err != nil {
		return nil, fmt.Errorf("%w (%s is locked: %v); stop it, or give this node its own directory", ErrInUse, dir, err)
	}
	return lock, nil
}

// ReadIdentity reads node.json. found is false in a new directory.
func datadir_ReadIdentity(fs vfs.FS, dir string) (id datadir_Identity, found bool, err error) {
	content, err := durable.ReadFile(fs, fs.PathJoin(dir, datadir_IdentityFile))
	if errors.Is(err, os.ErrNotExist) {
		return datadir_Identity{}, false, nil
	}
	if err != nil {
		return datadir_Identity{}, false, err
	}
	if err := json.Unmarshal(content, &id); err != nil {
		return datadir_Identity{}, false, fmt.Errorf("cluster: %s in %s: %w: %v", datadir_IdentityFile, dir, durable.ErrCorrupt, err)
	}
	if id.Sum != 0 && id.Sum != id.Checksum() {
		return datadir_Identity{}, false, fmt.Errorf("cluster: %s in %s: %w", datadir_IdentityFile, dir, durable.Corruptf("checksum mismatch"))
	}
	if id.Format > datadir_IdentityFormat {
		return datadir_Identity{}, false, &ExitError{Code: ExitVersion, Reason: fmt.Sprintf("the data directory %s has format %d, written by a newer version; this binary supports up to %d", dir, id.Format, datadir_IdentityFormat)}
	}
	return id, true, nil
}

// WriteIdentity replaces node.json atomically and durably.
func datadir_WriteIdentity(fs vfs.FS, dir string, id datadir_Identity) error {
	id.Format = datadir_IdentityFormat
	id.Sum = id.Checksum()
	content, err := json.Marshal(id)
	if err != nil {
		return err
	}
	return durable.WriteFile(fs, dir, datadir_IdentityFile, append(content, '\n'))
}
