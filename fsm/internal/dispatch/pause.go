package dispatch

import (
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// AllPartitions stands for the fairness key in an operator's pause, which applies to all of them.
// No real key has a control character. Followed by a key, it is an operator's pause of that key.
const AllPartitions = "\x00"

// pauseKey identifies a pause, which stops the grants of one task kind for one fairness key after a
// handler has reported a rate limit, or for AllPartitions.
type pauseKey struct {
	kind      uint32
	partition string
}

// ParsePauseKey is the inverse of record.KeyPause.
func ParsePauseKey(k []byte) (kind uint32, partition string) {
	return record.BigEndian.Uint32(k[5:]), string(k[9:])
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

// PauseByOperator sets the end of an operator's pause of a kind in a partition ("" for all), which
// may also shorten it.
func (d *Dispatcher) PauseByOperator(kind uint32, partition string, until int64) {
	key := pauseKey{kind, AllPartitions + partition}
	d.setPause(key, d.pauses[key], until)
	d.records.Set(record.KeyPause(kind, key.partition), EncodePause(until))
	d.pausesChanged(kind)
}

// pausedUntil returns when the pauses of a kind and a fairness key end, which may be in the past.
func (d *Dispatcher) pausedUntil(kind uint32, partition string) int64 {
	until := max(d.pauses[pauseKey{kind, partition}], d.pauses[pauseKey{kind, AllPartitions}])
	if partition == "" {
		return until
	}
	return max(until, d.pauses[pauseKey{kind, AllPartitions + partition}])
}

// OtherOperatorPauses counts the operators' pauses of a kind, except that of one partition.
func (d *Dispatcher) OtherOperatorPauses(kind uint32, partition string) (n int) {
	d.work.Visits += len(d.pauses)
	for key, until := range d.pauses { // Order-independent: counts.
		name, byOperator := strings.CutPrefix(key.partition, AllPartitions)
		if key.kind == kind && byOperator && name != partition && until > d.state.NowMS {
			n++
		}
	}
	return n
}

// PauseLimit describes a pause of the kind in a partition ("" for all) as a limit.
func (k *Kind) PauseLimit(partition string) *fsmpb.Limit {
	return &fsmpb.Limit{
		Namespace: k.Namespace, Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: k.Name,
		Kind: fsmpb.LimitKind_LIMIT_KIND_PAUSE, Partition: partition,
	}
}

// LiftPauses ends the pauses of a kind that a limit selects, and counts them. An operator's pause
// of one partition must be named, so that the end of an outage does not resume a suspended tenant.
func (d *Dispatcher) LiftPauses(kind uint32, l *fsmpb.Limit) (lifted int) {
	d.work.Visits += len(d.pauses)
	for key := range d.pauses { // Order-independent: each pause has its own key and expiry.
		selected := l.Partition == ""
		if partition, byOperator := strings.CutPrefix(key.partition, AllPartitions); byOperator {
			selected = !l.PerPartition && partition == l.Partition
		}
		if key.kind == kind && selected {
			d.dropPause(key)
			lifted++
		}
	}
	d.pausesChanged(kind)
	return lifted
}

// HasPause reports whether a handler or an operator has paused a kind in a partition.
func (d *Dispatcher) HasPause(kind uint32, part uint64) bool {
	return d.pausedUntil(kind, d.partitionName(part)) > d.state.NowMS
}

// HasReportedPause reports whether a handler has paused a kind in a partition.
func (d *Dispatcher) HasReportedPause(kind uint32, part uint64) bool {
	return d.pauses[pauseKey{kind, d.partitionName(part)}] > d.state.NowMS
}

// LiftReportedPause ends such a pause, if there is one. It visits only the lanes of that fairness
// key, because it may be called for each of very many.
func (d *Dispatcher) LiftReportedPause(kind uint32, part uint64) {
	if !d.HasReportedPause(kind, part) {
		return
	}
	name := d.partitionName(part)
	d.dropPause(pauseKey{kind, name})
	for _, id := range d.names.Kinds[kind].queues {
		q := d.names.Queues[id]
		d.Look(q)
		if p := q.partitions[name]; p != nil {
			for _, l := range p.lanes {
				d.unpark(l)
				d.reposition(l)
			}
		}
	}
}

// pausesChanged reconsiders the queues in which tasks of a kind wait.
func (d *Dispatcher) pausesChanged(kind uint32) {
	for _, id := range d.names.Kinds[kind].queues {
		d.unparkAll(d.names.Queues[id])
	}
}

// DropPauses ends the pauses of a namespace that has no tasks.
func (d *Dispatcher) DropPauses(namespace string) {
	for key := range d.pauses { // Order-independent: each pause has its own key and expiry.
		if d.names.Kinds[key.kind].Namespace == namespace {
			d.dropPause(key)
		}
	}
}

func (d *Dispatcher) dropPause(key pauseKey) {
	d.Expiries.Delete(Expiry{At: d.pauses[key], kind: key.kind, Name: key.partition})
	delete(d.pauses, key)
	d.records.Del(record.KeyPause(key.kind, key.partition))
}
