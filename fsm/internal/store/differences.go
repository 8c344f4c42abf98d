package store

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Differences describes the first keys, up to limit, in which two states differ. Like Hash, it leaves
// out Raft's configuration.
func (r Reader) Differences(other Reader, limit int) (all []string, err error) {
	defer record.Catch(&err)
	ours, failed := r.Hash()
	if theirs, err := other.Hash(); err != nil || failed != nil || ours == theirs {
		return nil, cmp.Or(err, failed)
	}
	describe := func(key, here, there []byte) {
		all = append(all, fmt.Sprintf("key %x: %.200x and %.200x", key, here, there))
	}
	r.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
		if there := other.Get(k); k[0] != record.TagConf && (there == nil || !bytes.Equal(v, there)) {
			describe(k, v, there)
		}
		return len(all) < limit
	})
	other.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
		if k[0] != record.TagConf && len(all) < limit && r.Get(k) == nil {
			describe(k, nil, v)
		}
		return len(all) < limit
	})
	return all, nil
}
