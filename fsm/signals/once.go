package signals

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// repeated reports whether a signal key was used in the last week. A use before sinceMS does not
// count, and is forgotten: it was for a purged job that had the same id.
func (t Tx) repeated(key string, h record.KeyHash, sinceMS int64) (o once, yes bool) {
	b := t.Get(keyOnce(h))
	if key == "" || b == nil {
		return o, false
	}
	o = decodeOnce(b)
	if t.Since(kernel.VersionSignalBuffers) && o.until-keptMS < sinceMS {
		t.ClearTimer(o.until, record.DutySignalKey, record.TaskRef{Job: record.JobID(h)})
		t.Del(keyOnce(h))
		return o, false
	}
	return o, true
}

// remember keeps the key of a signal, so that its repetition is known.
func (t Tx) remember(key string, h record.KeyHash) { t.rememberIn("", key, h) }

// rememberIn is remember for a key that has to be deleted with its namespace, because it is not tied
// to the ID of one job.
func (t Tx) rememberIn(namespace, key string, h record.KeyHash) {
	if key == "" {
		return
	}
	until := t.Now + keptMS
	t.Set(keyOnce(h), once{until: until, namespace: namespace}.encode())
	t.SetTimer(until, record.DutySignalKey, record.TaskRef{Job: record.JobID(h)})
}

// once is a signal's key that has come.
type once struct {
	until int64
	job   record.JobID // that the signal went to with its submission; zero: it had none

	namespace string // see rememberIn
}

func (o once) encode() []byte {
	e := record.NewEncoder(32)
	e.Uint(uint64(o.until))
	if !o.job.IsZero() || o.namespace != "" {
		e.Raw(o.job[:])
	}
	if o.namespace != "" {
		e.Str(o.namespace)
	}
	return e
}

func decodeOnce(b []byte) (o once) {
	d := record.NewDecoder("signal key", b)
	o.until = int64(d.Uint())
	if len(d.B) > 0 {
		copy(o.job[:], d.Raw(len(o.job)))
	}
	if len(d.B) > 0 {
		o.namespace = d.Str()
	}
	d.End()
	return o
}

// FireKey forgets a key.
func (t Tx) FireKey(h record.KeyHash) { t.Del(keyOnce(h)) }
