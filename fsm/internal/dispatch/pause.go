package dispatch

import "github.com/fanfold/fanfold/fsm/record"

// pauseKey identifies a pause, which stops the grants of one task kind for one fairness key after a
// handler has reported a rate limit.
type pauseKey struct {
	kind      uint32
	partition string
}

func EncodePause(until int64) []byte {
	e := record.NewEncoder(10)
	e.Int(until)
	return e
}

func DecodePause(b []byte) int64 {
	d := record.NewDecoder("pause", b)
	until := d.Int()
	d.End()
	return until
}

// PauseKind stops the grants of a kind of task in a partition until a time, unless they are paused
// for longer already.
func (d *Dispatcher) PauseKind(kind uint32, part uint64, until int64) {
	key := pauseKey{kind, d.partitionName(part)}
	if old := d.pauses[key]; until > old {
		d.setPause(key, old, until)
		d.records.Set(record.KeyPause(key.kind, key.partition), EncodePause(until))
	}
}

// setPause moves the end of a pause from old to until. old is 0 for a new pause.
func (d *Dispatcher) setPause(key pauseKey, old, until int64) {
	if old > 0 {
		d.Expiries.Delete(Expiry{At: old, kind: key.kind, Name: key.partition})
	}
	d.pauses[key] = until
	d.Expiries.ReplaceOrInsert(Expiry{At: until, kind: key.kind, Name: key.partition})
}

// DropPauses ends the pauses that the handlers of a namespace have asked for.
func (d *Dispatcher) DropPauses(namespace string) {
	for key, until := range d.pauses { // Order-independent: each pause has its own key and expiry.
		if d.names.Kinds[key.kind].Namespace == namespace {
			delete(d.pauses, key)
			d.Expiries.Delete(Expiry{At: until, kind: key.kind, Name: key.partition})
			d.records.Del(record.KeyPause(key.kind, key.partition))
		}
	}
}
