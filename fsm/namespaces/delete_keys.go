package namespaces

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/unique"
)

// removeKeys calls drop for the next page of records under a tag, and reports whether that page was
// the last. These records are keyed by hash, so it has to visit those of all namespaces. An index
// by namespace would add a write to every submission with a key.
func (t Tx) removeKeys(n *namespace, tag byte, drop func(namespace string, h record.KeyHash, stored []byte)) (done bool) {
	var hashes []record.KeyHash
	var records [][]byte
	low := append(append([]byte{tag}, n.cursor[:]...), 0)
	t.Ascend(low, []byte{tag + 1}, scansPerEntry, func(k, v []byte) {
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
	if done = len(hashes) < scansPerEntry; done {
		n.cursor = [16]byte{}
	}
	return done
}

// dropKeysOf deletes a job's idempotency key and unique key. removeKeys would miss them if an
// earlier release stored them, because those records do not contain their namespace.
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
