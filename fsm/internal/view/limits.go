package view

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// LimitView is a limit with its current usage. For a per-partition limit, the usage is the sum over
// all partitions.
type LimitView struct {
	Limit      *fsmpb.Limit
	Revision   string
	Held       uint64 // CONCURRENCY: current leases; WINDOW: attempts started in the last period
	Partitions uint64 // per-partition limit: the number of partitions that it tracks
	FreeMS     int64  // unless per-partition: when the next attempt may start; 0 = now, or when a lease ends
	Full       bool   // unless per-partition: no attempt may start now
}

// Limits lists the limits of a namespace ("" for all) in order of creation, with their usage at
// the time of the last log entry.
func (v View) Limits(namespace string) (all []LimitView, err error) { return v.LimitsAt(namespace, 0) }

// LimitsAt is Limits with the usage at a later wall time, in Unix ms. Windows and rates recover
// while an idle cluster writes no entries.
func (v View) LimitsAt(namespace string, wallMS int64) (all []LimitView, err error) {
	defer record.Catch(&err)
	now := v.NowMS() + max(0, wallMS-v.WallMS())
	names := v.limitInputs()
	v.Disk.Scan([]byte{record.TagLimit}, []byte{record.TagLimit + 1}, func(k, b []byte) bool {
		if l := dispatch.DecodeLimit(record.BigEndian.Uint32(k[1:]), bytes.Clone(b)); namespace == "" || l.Namespace == namespace {
			v.loadUsage(l, names)
			all = append(all, v.limit(l, now))
		}
		return true
	})
	return all, nil
}

// PausesAt lists the tasks of a namespace that are paused at a wall time. The pauses that the
// handlers of a task have reported are one per-partition limit, whose FreeMS is when the last ends.
func (v View) PausesAt(namespace string, wallMS int64) (all []LimitView, err error) {
	defer record.Catch(&err)
	type row struct {
		kind      uint32
		reported  bool
		partition string
	}
	rows := make(map[row]int)
	prefix := record.KeyLimiter(0, "")
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		until := v.State.Shown(dispatch.DecodePause(b))
		if until <= max(wallMS, v.WallMS()) {
			return true
		}
		kind, partition := dispatch.ParsePauseKey(k)
		r := row{kind: kind, reported: true}
		if paused, byOperator := strings.CutPrefix(partition, dispatch.AllPartitions); byOperator {
			r = row{kind: kind, partition: paused}
		}
		if _, ok := rows[r]; !ok {
			rows[r] = len(all)
			l := dispatch.DecodeKind(kind, v.Disk.MustGet(record.KeyKind(kind))).PauseLimit(r.partition)
			l.PerPartition = r.reported
			all = append(all, LimitView{Limit: l, Full: true})
		}
		pause := &all[rows[r]]
		pause.FreeMS = max(pause.FreeMS, until)
		if r.reported {
			pause.Partitions++
		}
		return true
	})
	return slices.DeleteFunc(all, func(l LimitView) bool { return l.Limit.Namespace != namespace }), nil
}

func (v View) limit(l *dispatch.Limit, now int64) LimitView {
	view := LimitView{Limit: l.Proto(), Revision: l.Revision()}
	for _, s := range l.States {
		view.Held += s.Held
		for _, b := range s.Times {
			if b.Ms > now-l.Period {
				view.Held += b.N
			}
		}
	}
	if l.Per {
		view.Partitions = uint64(len(l.States))
	} else if s := l.States[""]; s != nil {
		ok, until := s.Room(now)
		view.Full, view.FreeMS = !ok, v.State.Shown(until)
	}
	return view
}

// limitInputs holds the records that are needed to compute the usage of limits.
type limitInputs struct {
	queues map[uint32]*dispatch.Queue
	kinds  map[uint32]*dispatch.Kind
	leases []sessionLease
}

type sessionLease struct {
	*dispatch.Lease
	session uint64
}

func (v View) limitInputs() limitInputs {
	n := limitInputs{queues: v.QueuesByID(), kinds: make(map[uint32]*dispatch.Kind)}
	v.Disk.Scan([]byte{record.TagKind}, []byte{record.TagKind + 1}, func(k, b []byte) bool {
		id := record.BigEndian.Uint32(k[1:])
		n.kinds[id] = dispatch.DecodeKind(id, bytes.Clone(b))
		return true
	})
	v.Disk.Scan([]byte{record.TagLease}, []byte{record.TagLease + 1}, func(k, b []byte) bool {
		session, _ := record.ParseLease(k)
		n.leases = append(n.leases, sessionLease{dispatch.DecodeLease(bytes.Clone(b)), session})
		return true
	})
	return n
}

// loadUsage rebuilds l.States from the store, to match what the state machine has in memory.
func (v View) loadUsage(l *dispatch.Limit, n limitInputs) {
	l.States = make(map[string]*dispatch.Limiter)
	switch l.Kind {
	case fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY:
		for _, x := range n.leases {
			if l.Bounds(n.queues[x.Queue], n.kinds[x.Kind]) {
				l.State(v.partName(x.Part)).Held++
			}
		}
	case fsmpb.LimitKind_LIMIT_KIND_RATE:
		prefix := record.KeyLimiter(l.ID, "")
		v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
			s := l.State(string(k[5:]))
			s.Tat, s.N = dispatch.DecodeRate(b)
			return true
		})
	case fsmpb.LimitKind_LIMIT_KIND_WINDOW:
		prefix := record.BigEndian.AppendUint32([]byte{record.TagBegan}, l.ID)
		v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
			_, name, ms := record.ParseBegan(k)
			s := l.State(name)
			s.Times = append(s.Times, dispatch.WindowBucket{Ms: ms, N: dispatch.DecodeWindowCount(b)})
			s.Total += s.Times[len(s.Times)-1].N
			return true
		})
	}
}

func (v View) partName(id uint64) string {
	if b := v.Disk.Get(record.KeyPartition(id)); b != nil {
		return dispatch.DecodePartition(id, b).Name
	}
	return ""
}
