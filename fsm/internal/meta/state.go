package meta

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// GroupShard is the shard of a runnable key that stands for a whole group: the next shard of a map,
// or the next leaf node of a fold, whichever its cursor names.
const GroupShard = ^uint64(0)

// State is the machine's own record: how far it is, its clock, and numbers that only grow.
type State struct {
	Index, Term uint64
	NowMS       int64 // the elapsed time: it never goes back
	AheadMS     int64 // by how much the wall time is ahead of it: see txn/timers.go
	NextSeq     uint64
	NextSession uint64
	Cluster     [16]byte
	Version     uint32 // of what entries do: see version.go
	Counters
}

// CounterFields lists the fields of c in their stored order: append only.
func CounterFields(c *Counters) []*uint64 {
	return []*uint64{
		&c.JobsSubmitted, &c.JobsSucceeded, &c.JobsFailed, &c.JobsCanceled,
		&c.Deduplicated, &c.Replaced, &c.BatchesCreated, &c.BatchCallbacks,
		&c.Grants, &c.Completions, &c.Duplicates, &c.Stale,
		&c.Failures, &c.Crashes, &c.Releases, &c.Dead,
		&c.SessionsOpened, &c.SessionsLost, &c.TimersFired, &c.JobsPurged, &c.Snoozes,
		&c.Saves, &c.LogLines, &c.LogLinesDropped,
		&c.Deliveries, &c.DeliveryFailures,
		&c.SchedulesCreated, &c.SchedulesDeleted, &c.TicksFired, &c.TicksSkipped, &c.TicksMissed, &c.TicksRefused,
		&c.RateLimited,
		&c.Discards, &c.JobsExpired, &c.JobsDiscarded,
	}
}

func (s *State) Encode() []byte {
	e := record.NewEncoder(128)
	if s.Version > Version1 {
		e[0] = record.RecordVersionState
	}
	e.Uint(s.Index)
	e.Uint(s.Term)
	e.Int(s.NowMS)
	e.Uint(s.NextSeq)
	e.Uint(s.NextSession)
	e.Raw(s.Cluster[:])
	c := CounterFields(&s.Counters)
	e.Uint(uint64(len(c)))
	for _, n := range c {
		e.Uint(*n)
	}
	if s.Version > Version1 {
		e.Uint(uint64(s.Version))
		if s.AheadMS != 0 {
			e.Int(s.AheadMS)
		}
	}
	return e
}

func DecodeState(b []byte) State {
	d := &record.Decoder{B: b, What: "state"}
	format := d.Byte()
	d.Bad = format != record.RecordVersion && format != record.RecordVersionState
	s := State{Index: d.Uint(), Term: d.Uint(), NowMS: d.Int(), NextSeq: d.Uint(), NextSession: d.Uint(), Version: Version1}
	copy(s.Cluster[:], d.Raw(16))
	c := CounterFields(&s.Counters)
	if n := d.Uint(); n > uint64(len(c)) {
		d.Bad = true
	} else {
		for _, p := range c[:n] {
			*p = d.Uint()
		}
	}
	if format == record.RecordVersionState {
		s.Version = d.U32()
		if len(d.B) > 0 {
			s.AheadMS = d.Int()
		}
	}
	d.End()
	CheckVersion(s.Version)
	return s
}

// Counters are replicated and exact: what the cluster has done since it began.
type Counters struct {
	Deduplicated, Replaced, BatchesCreated, BatchCallbacks uint64

	JobsSubmitted, JobsSucceeded, JobsFailed, JobsCanceled uint64
	Grants, Completions, Duplicates, Stale                 uint64
	Failures, Crashes, Releases, Dead                      uint64
	SessionsOpened, SessionsLost                           uint64
	TimersFired, JobsPurged, Snoozes                       uint64
	Saves, LogLines, LogLinesDropped                       uint64
	Deliveries, DeliveryFailures                           uint64
	SchedulesCreated, SchedulesDeleted                     uint64
	TicksFired, TicksSkipped, TicksMissed, TicksRefused    uint64
	RateLimited                                            uint64
	Discards, JobsExpired, JobsDiscarded                   uint64
}

const seqBits = 12

func (s *State) AdvanceSeq() uint64 {
	now := uint64(min(max(s.NowMS, 0), 1<<50))
	s.NextSeq = max(s.NextSeq+1, now<<seqBits)
	return s.NextSeq
}

// SeqTimeMS returns when a place was assigned. Beyond 4,096 in a millisecond it is slightly late.
func SeqTimeMS(seq uint64) int64 { return int64(seq >> seqBits) }

// Wall is the wall time, in unix milliseconds.
func (s *State) Wall() int64 { return s.NowMS + s.AheadMS }

// Shown is an elapsed time as people read it; 0 is none.
func (s *State) Shown(ms int64) int64 {
	if ms == 0 {
		return 0
	}
	return ms + s.AheadMS
}

// Elapsed undoes shown.
func (s *State) Elapsed(wallMS int64) int64 {
	if wallMS == 0 {
		return 0
	}
	return wallMS - s.AheadMS
}

// Filter is a filter of dead jobs by elapsed times.
func (s *State) Filter(f *fsmpb.DeadFilter) *fsmpb.DeadFilter {
	if s.AheadMS == 0 || f == nil {
		return f
	}
	return &fsmpb.DeadFilter{Workflow: f.Workflow, Queue: f.Queue, ErrorType: f.ErrorType, Fingerprint: f.Fingerprint,
		SinceMs: max(0, s.Elapsed(f.SinceMs)), UntilMs: s.Elapsed(f.UntilMs)}
}

// Earliest is the earlier of two times, of which 0 is none.
func Earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
