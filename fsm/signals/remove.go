package signals

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// DropSubjectIn deletes the buffered signals of the subject with hash h, if the subject belongs to
// the namespace. The argument stored is its encoded index.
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

// DropKeyIn deletes the deduplication key with hash h, if it belongs to the namespace. The argument
// stored is its record.
func (t Tx) DropKeyIn(namespace string, h record.KeyHash, stored []byte) {
	if o := decodeDedup(stored); o.namespace == namespace {
		t.ClearTimer(o.until, record.DutySignalKey, record.TaskRef{Job: record.JobID(h)})
		t.Del(keyDedup(h))
	}
}
