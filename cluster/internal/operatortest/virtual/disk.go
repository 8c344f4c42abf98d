package virtual

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/wal"
)

const (
	dataDir = "/data"
	raftDir = dataDir + "/raft"
	logDir  = raftDir + "/log"
)

// disk holds the real state and log on a file system that knows what was synced.
type disk struct {
	files *vfs.MemFS
	votes *votes
}

func newDisk() disk {
	return disk{files: vfs.NewCrashableMem(), votes: &votes{values: map[string][]byte{}}}
}

// clone returns a copy that has the given share of the unsynced writes.
func (d disk) clone(percent int, random *rand.Rand) disk {
	d.votes.mu.Lock()
	defer d.votes.mu.Unlock()
	return disk{
		files: d.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: random}),
		votes: &votes{values: maps.Clone(d.votes.values)},
	}
}

func (d disk) openLogs(string) (cluster.LogStores, error) {
	if err := d.files.MkdirAll(logDir, 0o700); err != nil {
		return cluster.LogStores{}, err
	}
	for _, dir := range []string{raftDir, dataDir, "/"} {
		if err := atomicfile.SyncDir(d.files, dir); err != nil {
			return cluster.LogStores{}, err
		}
	}
	log, err := wal.Open(d.files, logDir, wal.Options{SegmentBytes: 32 << 10})
	if err != nil {
		return cluster.LogStores{}, err
	}
	return cluster.LogStores{Log: log, Stable: d.votes, Close: log.Close}, nil
}

// votes replaces bolt, which needs real files, as the stable store. Each write is durable at once.
type votes struct {
	mu     sync.Mutex
	values map[string][]byte
}

func (v *votes) Set(key, value []byte) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.values[string(key)] = bytes.Clone(value)
	return nil
}

func (v *votes) Get(key []byte) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	value, ok := v.values[string(key)]
	if !ok {
		return nil, errors.New("not found") // Raft compares this text
	}
	return bytes.Clone(value), nil
}

func (v *votes) SetUint64(key []byte, value uint64) error {
	return v.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (v *votes) GetUint64(key []byte) (uint64, error) {
	value, err := v.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}
