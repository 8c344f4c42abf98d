package unique

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// holderIDReused reports whether the holder's ID now belongs to an unrelated job. That can happen
// only to a throttle key, whose window outlives a purged job.
func (t Tx) holderIDReused(h record.KeyHash, k *uniqueKey) bool {
	if k.until == 0 || k.draining || !t.Since(kernel.VersionReusedIDs) {
		return false
	}
	j := t.Job(k.Holder)
	if j == nil {
		return false
	}
	if j.Opts.Unique == nil {
		return true
	}
	own, _ := t.findKey(j.Namespace, j.Plan.Graph.Name, j.Opts.Unique)
	return own != h && t.hashOf(j) != h
}
