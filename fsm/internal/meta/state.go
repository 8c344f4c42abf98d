// Package meta holds State, the state machine's own record, and the cluster versions that gate
// changes of behavior.
//
// The applied index, the elapsed time and the sequence numbers in State never decrease. The effect
// of a log entry under a given cluster version never changes. The package imports no other package
// of the kernel.
package meta

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// GroupShard is the shard number of a queue entry that represents a whole map or fold instead of
// one task. Granting that entry creates the task at the group's cursor: the next item of a map, or
// the next leaf node of a fold.
const GroupShard = ^uint64(0)

// State is the state machine's own record: the last applied entry, the clocks, the ID sequences,
// the cluster version and the counters.
type State struct {
	Index, Term uint64
	NowMS       int64 // elapsed time, unix ms; it never decreases
	AheadMS     int64 // wall time minus elapsed time; see txn/timers.go
	NextSeq     uint64
	NextSession uint64
	Cluster     [16]byte
	Version     uint32 // the cluster version; see version.go
	// DiskPausedMS is the elapsed time at which the disk pause began, or 0; see manage.SetDiskPause.
	DiskPausedMS int64
	Restore      Restore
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
	restored := s.Restore.Phase != NotRestored
	if restored {
		e[0] = record.RecordVersionPause // earlier releases must reject it, or they would ignore the pause
	} else if s.Version > Version1 {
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
	if restored {
		e.Uint(uint64(s.Restore.Phase))
		e.Int(s.Restore.SinceMS)
	}
	if restored || s.Version > Version1 {
		e.Uint(uint64(s.Version))
		if s.AheadMS != 0 || s.DiskPaused() {
			e.Int(s.AheadMS)
		}
		if s.DiskPaused() {
			e.Int(s.DiskPausedMS)
		}
	}
	return e
}

func DecodeState(b []byte) State {
	d := &record.Decoder{Rest: b, What: "state"}
	format := d.Byte()
	d.Bad = format < record.RecordVersion || format > record.RecordVersionPause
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
	if format == record.RecordVersionPause {
		s.Restore = Restore{Phase: RestorePhase(d.Byte()), SinceMS: d.Int()}
		d.Bad = d.Bad || s.Restore.Phase > RestoreHolding
	}
	if format >= record.RecordVersionState {
		s.Version = d.U32()
		if len(d.Rest) > 0 {
			s.AheadMS = d.Int()
		}
		if len(d.Rest) > 0 {
			s.DiskPausedMS = d.Int()
		}
	}
	d.End()
	CheckVersion(s.Version)
	return s
}

// Counters are the cluster's event totals since its creation. They are replicated and exact.
// A tick is a scheduled run, a save is a checkpoint, and Stale counts reports for leases that had
// already ended.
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

// seqBits is the number of low bits in a sequence number that count within one millisecond.
const seqBits = 12

// AdvanceSeq returns a new sequence number, greater than all earlier ones. Its upper bits are the
// elapsed time in milliseconds.
func (s *State) AdvanceSeq() uint64 {
	now := uint64(min(max(s.NowMS, 0), 1<<50))
	s.NextSeq = max(s.NextSeq+1, now<<seqBits)
	return s.NextSeq
}

// SeqTimeMS returns the elapsed time at which a sequence number was assigned. The result is
// slightly late if more than 4,096 numbers were assigned in one millisecond.
func SeqTimeMS(seq uint64) int64 { return int64(seq >> seqBits) }

// SeqAt returns the lowest sequence number that can be assigned at an elapsed time.
func SeqAt(ms int64) uint64 { return uint64(ms) << seqBits }

// DiskPaused reports whether work that needs disk space is paused.
func (s *State) DiskPaused() bool { return s.DiskPausedMS != 0 }

// Wall returns the wall time, in unix milliseconds.
func (s *State) Wall() int64 { return s.NowMS + s.AheadMS }

// Shown converts an elapsed time to wall time, for display. 0 means unset and stays 0. It is
// unrelated to kernel.View.Shown, which lists the views that a job has published.
func (s *State) Shown(ms int64) int64 {
	if ms == 0 {
		return 0
	}
	return ms + s.AheadMS
}

// Elapsed converts a wall time to elapsed time. It is the inverse of Shown.
func (s *State) Elapsed(wallMS int64) int64 {
	if wallMS == 0 {
		return 0
	}
	return wallMS - s.AheadMS
}

// Filter returns a dead-letter filter with the time range of f converted from wall time to elapsed
// time. It does not modify f.
func (s *State) Filter(f *fsmpb.DeadFilter) *fsmpb.DeadFilter {
	if s.AheadMS == 0 || f == nil {
		return f
	}
	return &fsmpb.DeadFilter{Workflow: f.Workflow, Queue: f.Queue, ErrorType: f.ErrorType, Fingerprint: f.Fingerprint,
		SinceMs: max(0, s.Elapsed(f.SinceMs)), UntilMs: s.Elapsed(f.UntilMs)}
}

// Earliest returns the earlier of two times, ignoring one that is 0 (unset).
func Earliest(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}
