package signals

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// DropSubjectIn removes the buffered signals of the subject with hash h if it belongs to the
// namespace. stored is its index.
func (t Tx) DropSubjectIn(namespace string, h record.KeyHash, stored []byte) {
	x := decodeSubjectIndex(stored)
	if x.namespace != namespace {
		return
	}
	for range x.signals.count {
		t.Spend(2 * kernel.KeyCost)
		t.popForSubject(h)
	}
}

// DropKeyIn removes the stored signal key with hash h if it belongs to the namespace.
func (t Tx) DropKeyIn(namespace string, h record.KeyHash, stored []byte) {
	if o := decodeOnce(stored); o.namespace == namespace {
		t.ClearTimer(o.until, record.DutySignalKey, record.TaskRef{Job: record.JobID(h)})
		t.Del(keyOnce(h))
	}
}
