package unique

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// DropKeyOf ends the throttle window of a job whose namespace is being deleted.
func (t Tx) DropKeyOf(j *kernel.Job) {
	h := t.hashOf(j)
	if k := t.key(h); k != nil && j.Opts.Unique.Mode == fsmpb.Unique_THROTTLE {
		t.dropKey(h, k)
	}
}

// DropKeyIn deletes the key with hash h and record stored, if it belongs to the namespace.
// Precondition: the namespace has no jobs left.
func (t Tx) DropKeyIn(namespace string, h record.KeyHash, stored []byte) {
	if k := DecodeUniqueKey(stored); k.namespace == namespace {
		t.dropKey(h, k)
	}
}
