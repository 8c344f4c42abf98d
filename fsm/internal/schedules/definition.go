package schedules

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm/internal/txn"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/cron"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/revision"
)

// In the records below, the times of runs are wall times for a cron schedule and elapsed times for
// an interval schedule. The fields createdMS, updatedMS and tick.at are always elapsed times.

// SchedulesMax limits the number of schedules in a cluster. It is a variable so that tests can
// lower it.
var SchedulesMax uint64 = 1_000_000

const (
	scheduleGraphMax = 1 << 20 // bytes
	zoneDataMax      = 64 << 10
	everyMinMS       = 1000
	jitterMaxMS      = 7 * 24 * 3_600_000
	missedDefault    = 100
	missedLimit      = 1000
	lateSkipMS       = 60_000 // default of late_ms for the policy MISSED_SKIP
	recentTicks      = 10
	noteMax          = 1024
	timeMaxMS        = 253_402_300_799_000 // the end of the year 9999
)

// ScheduleID identifies a schedule from its creation to its deletion. A later schedule with the
// same name has a different ID.
type ScheduleID [16]byte

func (id ScheduleID) ref() record.TaskRef { return record.TaskRef{Job: record.JobID(id)} }

// schedule is the definition of a schedule, as the user has set it.
type schedule struct {
	id              ScheduleID
	namespace, name string
	createdMS       int64
	updatedMS       int64
	cron            string
	everyMS         int64
	zone            string
	zoneData        []byte
	graph           []byte
	workflow        string // the graph's name
	byName          bool   // runs take that name's current graph, and this one only if the catalog has none
	input           []byte
	retainMS        int64
	options         []byte
	missed          fsmpb.Missed
	missedMax       uint32
	overlap         fsmpb.Overlap
	startMS, endMS  int64
	jitterMS        int64
	lateMS          int64
	aheadMS         int64 // interval only: wall time minus elapsed time when start and end were set

	// The remaining fields are computed by derive, and are not stored.

	ticks ticker
	loc   *time.Location
}

// revision returns "" for a nil schedule. It leaves out what changes without an edit: the zone's
// rules, and the graph of a workflow that is scheduled by name.
func (s *schedule) revision() string {
	if s == nil {
		return ""
	}
	var e record.Encoder
	e.Strs([]string{s.cron, s.zone, s.workflow})
	e.Bool(s.byName)
	if !s.byName {
		e.Bytes(s.graph)
	}
	e.Bytes(s.input)
	e.Bytes(s.options)
	e.Uints([]uint64{uint64(s.missed), uint64(s.missedMax), uint64(s.overlap)})
	for _, ms := range []int64{s.everyMS, s.retainMS, s.startMS, s.endMS, s.jitterMS, s.lateLimit()} {
		e.Int(ms)
	}
	return revision.Of(e)
}

// ticker is a cron.Spec or a cron.Every.
type ticker interface {
	Next(after time.Time) time.Time
	Prev(before time.Time) time.Time
}

// progress is the part of a schedule that changes as it runs. A run is "handled" once it has been
// started, skipped, counted as missed or made the waiting run.
//
// Invariant: a TimerScheduledRun timer exists at due if that is nonzero, and likewise a
// TimerWaitingRun timer at release. The field running equals the number of the schedule's
// keyRunning keys.
type progress struct {
	id              ScheduleID
	namespace, name string
	paused          bool
	note            string
	lastHandled     int64 // the latest run that was handled; 0 if none
	last            int64 // next is computed from this: lastHandled, or the time of a later restart
	next            int64 // the next run; 0 if there is none or the schedule is paused
	due             int64
	catchUpUntil    int64 // the missed runs up to this time are being started one by one
	waiting         int64 // the run that waits for the running jobs to end; 0 if none
	release         int64
	running         uint64
	stopping        []record.JobID // ended jobs that workers may still be running
	fired, skipped  uint64
	missed, refused uint64
	recent          []tick   // newest first
	since           int64    // all runs in [since, last] were handled; 0 means all up to last
	passes          []pass   // other intervals whose runs were handled; see clock_setback.go
	results         []result // newest scheduled time first; see runs.go

	dirty, deleted bool
}

// tick records the outcome of a run: tick is its scheduled time, and at is when it was handled.
type tick struct {
	tick, at int64
	outcome  Outcome
	job      record.JobID
	reason   string
}

// Outcome says what happened to a scheduled run. The numbers are stored: never change or reuse one.
type Outcome uint8

// The outcomes of a run.
const (
	TickFired      Outcome = 1 // its job was created
	TickSkipped    Outcome = 2 // a job of the schedule was still running
	TickWaiting    Outcome = 3 // it waits for the running jobs to end
	TickMissed     Outcome = 4 // it could not be started in time
	TickRefused    Outcome = 5 // its job was rejected
	TickExisting   Outcome = 6 // its job already existed
	TickTriggered  Outcome = 7 // a user started it with TriggerSchedule
	TickBackfilled Outcome = 8 // a user started it with BackfillSchedule
)

var outcomes = [...]string{"", "FIRED", "SKIPPED", "WAITING", "MISSED", "REFUSED", "EXISTING", "TRIGGERED", "BACKFILLED"}

// String returns the name that users see.
func (o Outcome) String() string {
	if int(o) < len(outcomes) {
		return outcomes[o]
	}
	return ""
}

// TickJob returns the job ID of a scheduled run. It depends only on the arguments, so a run has the
// same ID no matter when or how it is started. Like any ULID it sorts by time, here that of the
// run.
func TickJob(namespace, name string, tickMS int64) record.JobID {
	h := sha256.New()
	h.Write([]byte("fanfold tick\x00" + namespace + "\x00" + name + "\x00"))
	h.Write(record.BigEndian.AppendUint64(nil, uint64(tickMS)))
	var id record.JobID
	record.BigEndian.PutUint64(id[:], uint64(tickMS)<<16)
	copy(id[6:], h.Sum(nil))
	return id
}

// after returns the first run after time ms, or 0 if there is none. Times are Unix milliseconds.
func (s *schedule) after(ms int64) int64 {
	start, end := s.bounds()
	ms = max(ms, start-1, 0)
	next := s.ticks.Next(time.UnixMilli(ms).In(s.loc))
	if at := next.UnixMilli(); !next.IsZero() && (end == 0 || at < end) && at <= timeMaxMS {
		return at
	}
	return 0
}

// before returns the last run before time ms, or 0 if there is none.
func (s *schedule) before(ms int64) int64 {
	start, end := s.bounds()
	if end > 0 {
		ms = min(ms, end)
	}
	prev := s.ticks.Prev(time.UnixMilli(ms).In(s.loc))
	if at := prev.UnixMilli(); !prev.IsZero() && at >= start && at > 0 {
		return at
	}
	return 0
}

// bounds returns the start and end times on the schedule's own clock. Zero means that one is not
// set.
func (s *schedule) bounds() (start, end int64) {
	start = s.startMS
	if start != 0 {
		start -= s.aheadMS
	}
	end = s.endMS
	if end != 0 {
		end -= s.aheadMS
	}
	return start, end
}

// dueAt returns the time at which a run fires, which is its scheduled time plus jitter. The jitter
// is a hash of the run, and is less than the gap to the next run, so runs stay in order.
func (s *schedule) dueAt(tickMS int64) int64 {
	if s.jitterMS == 0 {
		return tickMS
	}
	maxJitter := s.jitterMS
	if next := s.after(tickMS); next > 0 {
		maxJitter = min(maxJitter, next-tickMS-1)
	}
	id := TickJob(s.namespace, s.name, tickMS)
	return tickMS + int64(record.BigEndian.Uint64(id[8:])%uint64(maxJitter+1))
}

// newest returns the latest run that is due at time now, or 0 if there is none.
func (s *schedule) newest(now int64) int64 {
	at := s.before(now + 1)
	for at > 0 && s.dueAt(at) > now {
		at = s.before(at)
	}
	return at
}

// lateLimit returns how late a run may start before it counts as missed, or 0 for no limit.
func (s *schedule) lateLimit() int64 {
	if s.lateMS == 0 && s.missed == fsmpb.Missed_MISSED_SKIP {
		return lateSkipMS
	}
	return s.lateMS
}

// jobOptions returns the user's encoded job options, followed by the schedule's name, the run's
// time and the schedule's ID. Concatenating protobuf encodings merges the messages. The fields are
// encoded by hand so that the bytes never depend on the version of the protobuf library.
func (s *schedule) jobOptions(t *txn.Tx, tickMS int64) []byte {
	b := slices.Clip(s.options)
	b = protowire.AppendTag(b, 30, protowire.BytesType)
	b = protowire.AppendString(b, s.name)
	b = protowire.AppendTag(b, 31, protowire.VarintType)
	b = protowire.AppendVarint(b, uint64(tickMS))
	if t.Since(meta.VersionTickZones) {
		b = protowire.AppendTag(b, 33, protowire.BytesType)
		b = protowire.AppendString(b, time.UnixMilli(tickMS).In(s.loc).Format("-07:00")+"["+s.loc.String()+"]")
	}
	b = protowire.AppendTag(b, 32, protowire.BytesType)
	return protowire.AppendBytes(b, s.id[:])
}

// derive computes the fields that are not stored. It succeeds for every stored schedule, because
// SetSchedule has already run it.
func (s *schedule) derive() (err error) {
	s.loc = time.UTC
	if len(s.zoneData) > 0 {
		if s.loc, err = loadLocation(s.zone, s.zoneData); err != nil {
			return err
		}
	}
	if s.cron == "" {
		anchor, _ := s.bounds()
		if anchor == 0 {
			anchor = s.createdMS
		}
		s.ticks = cron.Every{Anchor: time.UnixMilli(anchor).UTC(), Interval: time.Duration(s.everyMS) * time.Millisecond}
		return nil
	}
	s.ticks, err = cron.Parse(s.cron, s.namespace+"/"+s.name)
	return err
}

// toWall converts a time on the schedule's own clock to the wall time that users see.
func (s *schedule) toWall(now *meta.State, at int64) int64 {
	if s.everyMS > 0 {
		return now.Shown(at)
	}
	return at
}

// fromWall is the inverse of toWall.
func (s *schedule) fromWall(now *meta.State, ms int64) int64 {
	if s.everyMS > 0 {
		return now.Elapsed(ms)
	}
	return ms
}
