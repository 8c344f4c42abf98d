package namespaces

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/unique"
)

// removeKeys passes the next page of the records under a tag to drop, and reports whether that was
// the last. Keys are stored by hash, so those of all namespaces are visited; an index by namespace
// would cost every keyed submission another write.
func (t Tx) removeKeys(n *namespace, tag byte, drop func(namespace string, h record.KeyHash, stored []byte)) (done bool) {
	var hashes []record.KeyHash
	var records [][]byte
	low := append(append([]byte{tag}, n.cursor[:]...), 0)
	t.Ascend(low, []byte{tag + 1}, pageMax, func(k, v []byte) {
		hashes, records = append(hashes, record.KeyHash(k[1:])), append(records, bytes.Clone(v))
	})
	for i, h := range hashes {
		if i > 0 && t.Spent() {
			return false
		}
		t.Spend(kernel.KeyCost)
		drop(n.name, h, records[i])
		n.cursor = h
	}
	if done = len(hashes) < pageMax; done {
		n.cursor = [16]byte{}
	}
	return done
}

// dropKeysOf removes the keys of a job, which do not name their namespace if an earlier release
// stored them.
func (t Tx) dropKeysOf(j *kernel.Job) {
	if !t.Since(kernel.VersionQueueRules) {
		return
	}
	if j.Key != "" {
		t.DropUserKeyOf(j)
	}
	if j.Opts.Unique != nil {
		unique.In(t.Tx).DropKeyOf(j)
	}
}
