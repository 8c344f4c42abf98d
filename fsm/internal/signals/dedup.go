package signals

import (
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// repeated reports whether a deduplication key was used in the last week. A use before sinceMS was
// for a purged job with the same ID, so it is deleted and does not count.
func repeated(t *txn.Tx, key string, h record.KeyHash, sinceMS int64) (o dedupRecord, yes bool) {
	b := t.Get(keyDedup(h))
	if key == "" || b == nil {
		return o, false
	}
	o = decodeDedup(b)
	if t.Since(meta.VersionSignalBuffers) && o.until-keptMS < sinceMS {
		t.ClearTimer(o.until, record.TimerSignalKey, record.TaskRef{Job: record.JobID(h)})
		t.Del(keyDedup(h))
		return o, false
	}
	return o, true
}

// remember stores a signal's deduplication key, so that a repetition is recognized.
func remember(t *txn.Tx, key string, h record.KeyHash) { rememberIn(t, "", key, h) }

// rememberIn is like remember, for a key that is not tied to one job's ID. It records the
// namespace, so that deleting the namespace deletes the key.
func rememberIn(t *txn.Tx, namespace, key string, h record.KeyHash) {
	if key != "" {
		storeDedup(t, h, dedupRecord{namespace: namespace})
	}
}

func storeDedup(t *txn.Tx, h record.KeyHash, o dedupRecord) {
	o.until = t.Now + keptMS
	t.Set(keyDedup(h), o.encode())
	t.SetTimer(o.until, record.TimerSignalKey, record.TaskRef{Job: record.JobID(h)})
}

// dedupRecord is the record of a deduplication key that has been used.
type dedupRecord struct {
	until int64
	job   record.JobID // for signal-with-start: the job that got the signal; otherwise zero

	namespace string // see rememberIn
	sum       uint64 // see sendChecked; only with a namespace
}

func (o dedupRecord) encode() []byte {
	e := record.NewEncoder(32)
	e.Uint(uint64(o.until))
	if !o.job.IsZero() || o.namespace != "" {
		e.Raw(o.job[:])
	}
	if o.namespace != "" {
		e.Str(o.namespace)
	}
	if o.sum != 0 {
		e.Uint(o.sum)
	}
	return e
}

func decodeDedup(b []byte) (o dedupRecord) {
	d := record.NewDecoder("signal key", b)
	o.until = int64(d.Uint())
	if len(d.Rest) > 0 {
		copy(o.job[:], d.Raw(len(o.job)))
	}
	if len(d.Rest) > 0 {
		o.namespace = d.Str()
	}
	if len(d.Rest) > 0 {
		o.sum = d.Uint()
	}
	d.End()
	return o
}

// FireKey deletes an expired deduplication key.
func FireKey(t *txn.Tx, h record.KeyHash) { t.Del(keyDedup(h)) }

// DropKeyIn deletes the deduplication key with hash h, if it belongs to the namespace. The argument
// stored is its record.
func DropKeyIn(t *txn.Tx, namespace string, h record.KeyHash, stored []byte) {
	if o := decodeDedup(stored); o.namespace == namespace {
		t.ClearTimer(o.until, record.TimerSignalKey, record.TaskRef{Job: record.JobID(h)})
		t.Del(keyDedup(h))
	}
}
