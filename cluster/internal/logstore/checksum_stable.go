package logstore

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// ChecksumStable stores each value with a checksum, under a prefixed key. It reads older values,
// which have none, from Raft's own keys.
type ChecksumStable struct{ raft.StableStore }

const checksumPrefix = "sum/"

// stableKeys are the keys that Raft uses.
var stableKeys = map[string]bool{TermKey: true, voteTermKey: true, voteCandidateKey: true}

func (c *ChecksumStable) sum(key, value []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value))
}

func (c *ChecksumStable) Set(key, value []byte) error {
	return catchFaults(func() error {
		return c.StableStore.Set([]byte(checksumPrefix+string(key)), append(append([]byte(nil), value...), c.sum(key, value)...))
	})
}

func (c *ChecksumStable) Get(key []byte) (value []byte, err error) {
	err = catchFaults(func() (err error) { value, err = c.StableStore.Get([]byte(checksumPrefix + string(key))); return err })
	if IsNotFound(err) || (err == nil && len(value) == 0) { // stores report a missing key differently
		err = catchFaults(func() (err error) { value, err = c.StableStore.Get(key); return err })
		return value, err
	}
	if err != nil {
		return nil, err
	}
	n := len(value) - checksumSize
	if n < 0 || string(c.sum(key, value[:n])) != string(value[n:]) {
		return nil, atomicfile.Corruptf("checksum mismatch in stored value %s", key)
	}
	return value[:n], nil
}

func (c *ChecksumStable) SetUint64(key []byte, value uint64) error {
	return c.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (c *ChecksumStable) GetUint64(key []byte) (uint64, error) {
	value, err := numberBytes(c, key)
	if err != nil || len(value) == 0 {
		return 0, err
	}
	if len(value) != 8 {
		return 0, atomicfile.Corruptf("stored value %s is not a number", key)
	}
	return binary.BigEndian.Uint64(value), nil
}

// numberBytes reads an encoded number, which may be from before there were checksums.
func numberBytes(c *ChecksumStable, key []byte) ([]byte, error) {
	value, err := c.StableStore.Get([]byte(checksumPrefix + string(key)))
	if IsNotFound(err) || (err == nil && len(value) == 0) {
		var n uint64
		err := catchFaults(func() (err error) { n, err = c.StableStore.GetUint64(key); return err })
		return binary.BigEndian.AppendUint64(nil, n), err
	}
	return c.Get(key)
}
