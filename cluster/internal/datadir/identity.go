// Package datadir reads and writes the small files of a node's data directory: the lock, the node's
// Identity, the pointer to the current state in the StateDir, and the Overrides of log entries.
//
// Each file except the lock has a checksum and is replaced atomically. Reading a corrupt file
// returns atomicfile.ErrCorrupt, and reading one with a newer format returns an *exit.Error.
package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/exit"
)

// Identity is the content of node.json, which names the owner of a data directory. It prevents
// starting the directory under another node ID, with which it could vote twice, or in another
// cluster.
type Identity struct {
	Format  int    `json:"format"`
	Node    string `json:"node"`
	Cluster string `json:"cluster,omitempty"` // 128 bits in hex; empty until the node learns it
	Joining bool   `json:"joining,omitempty"` // the node is joining and is not a voter yet
	Removed bool   `json:"removed,omitempty"` // the node was permanently removed
	// RemovedBy is the leader that confirmed the removal. Releases before 0.6 believed any node, and
	// did not set it. HadPeers says that the node has been in a cluster with others. The checksum omits
	// both.
	RemovedBy string `json:"removed_by,omitempty"`
	HadPeers  bool   `json:"had_peers,omitempty"`
	// Diverged is the log index at which the state differed from the majority's. The checksum omits
	// it, so that an older binary can still read the file.
	Diverged uint64 `json:"diverged,omitempty"`
	// ListenedRaft and ListenedAPI are the addresses of its entry in the peer list on which the node
	// has listened itself. The checksum omits them too.
	ListenedRaft string `json:"listened_raft,omitempty"`
	ListenedAPI  string `json:"listened_api,omitempty"`
	// Tokens says that the cluster has tokens, even if this node's state lacks them. The checksum omits
	// it too.
	Tokens bool `json:"tokens,omitempty"`
	// Secret says that the cluster has a secret, and TLS that it has certificates instead. The checksum
	// omits them too.
	Secret bool   `json:"secret,omitempty"`
	TLS    bool   `json:"tls,omitempty"`
	Sum    uint32 `json:"sum,omitempty"` // checksum; 0 in files written by older versions
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum computes the value of Sum.
func (id Identity) Checksum() uint32 {
	content := fmt.Appendf(nil, "%d %q %q %t", id.Format, id.Node, id.Cluster, id.Joining)
	if id.Removed { // added only when set, so that older checksums stay valid
		content = append(content, " removed"...)
	}
	return crc32.Checksum(content, castagnoli)
}

const (
	// IdentityFile holds the Identity, in format IdentityFormat or an older one.
	IdentityFile   = "node.json"
	IdentityFormat = 1
)

// ReadIdentity reads node.json. found is false in a new directory.
func ReadIdentity(fs vfs.FS, dir string) (id Identity, found bool, err error) {
	content, err := atomicfile.ReadFile(fs, fs.PathJoin(dir, IdentityFile))
	if errors.Is(err, os.ErrNotExist) {
		return Identity{}, false, nil
	}
	if err != nil {
		return Identity{}, false, err
	}
	if err := json.Unmarshal(content, &id); err != nil {
		return Identity{}, false, fmt.Errorf("cluster: %s in %s: %w: %v", IdentityFile, dir, atomicfile.ErrCorrupt, err)
	}
	if id.Sum != 0 && id.Sum != id.Checksum() {
		return Identity{}, false, fmt.Errorf("cluster: %s in %s: %w",
			IdentityFile, dir, atomicfile.Corruptf("checksum mismatch"))
	}
	if id.Format > IdentityFormat {
		return Identity{}, false, &exit.Error{Code: exit.Version, Reason: fmt.Sprintf(
			"the data directory %s has format %d, written by a newer version; this binary supports up to %d",
			dir, id.Format, IdentityFormat)}
	}
	return id, true, nil
}

// WriteIdentity replaces node.json atomically and durably.
func WriteIdentity(fs vfs.FS, dir string, id Identity) error {
	id.Format = IdentityFormat
	id.Sum = id.Checksum()
	content, err := json.Marshal(id)
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(fs, dir, IdentityFile, append(content, '\n'))
}
