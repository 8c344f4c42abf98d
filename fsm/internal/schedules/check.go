package schedules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// CheckJob records a job that its schedule must count as running.
func (c Checker) CheckJob(j *job.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) != 16 || !j.Active(c.Machine.Stored()) {
		return
	}
	if c.Memory[txn.MemorySchedules] == nil {
		c.Memory[txn.MemorySchedules] = make(map[string]bool)
	}
	c.Memory[txn.MemorySchedules].(map[string]bool)[string(keyRunning(ScheduleID(id), j.ID))] = true
}

// Check verifies the timers and counters of all schedules, and their index of running jobs.
func (c Checker) Check() {
	m := c.Machine
	running := make(map[ScheduleID]uint64)
	jobs, _ := c.Memory[txn.MemorySchedules].(map[string]bool)
	for k := range jobs {
		id, _ := parseRunning([]byte(k))
		running[id]++
	}
	defined := uint64(0)
	m.Stored().Scan([]byte{record.TagSchedule}, []byte{record.TagSchedule + 1}, func(k, b []byte) bool {
		defined++
		ns, name := parseSchedule(k)
		s := decodeSchedule(ns, name, append([]byte(nil), b...))
		raw := m.Stored().Get(keyProgress(s.id))
		if raw == nil {
			c.Bad("schedule %s/%s has no agenda", ns, name)
			return true
		}
		c.checkProgress(s, decodeProgress(s.id, raw), running[s.id])
		return true
	})
	if n := m.StoredCounters().SchedulesCreated - m.StoredCounters().SchedulesDeleted; n != defined {
		c.Bad("%d schedules are stored, and %d were made and not deleted", defined, n)
	}
	m.Stored().Scan([]byte{record.TagAgenda}, []byte{record.TagAgenda + 1}, func(_, _ []byte) bool {
		defined--
		return true
	})
	if defined != 0 {
		c.Bad("an agenda has no schedule")
	}
	c.Index("running job of a schedule", record.TagRunning, jobs)
	c.checkCaches()
}

func (c Checker) checkCaches() {
	cached := c.Machine.FeatureMemory(txn.MemorySchedules).(*memory)
	for _, key := range slices.Collect(cached.decoded.Keys()) { // Get reorders the keys
		c.Cached("schedule", keySchedule(key[0], key[1]), cached.decoded.Get(key).encode())
	}
	for _, a := range cached.flushed {
		if !a.deleted {
			c.Cached("progress of a schedule", keyProgress(a.id), a.encode())
		}
	}
}

func (c Checker) checkProgress(s *schedule, a *progress, running uint64) {
	if a.running != running {
		c.Bad("schedule %s has %d running jobs and says %d", s.name, running, a.running)
	}
	if a.due == held {
		c.Timers[string(record.KeyHeldTimer(record.TimerScheduledRun, s.id.ref()))] = true
	} else if a.due != 0 && s.everyMS > 0 {
		c.Timers[string(record.KeyTimer(a.due, record.TimerScheduledRun, s.id.ref()))] = true
	} else if a.due != 0 {
		c.Timers[string(c.WallKey(a.due, record.TimerScheduledRun, s.id.ref()))] = true
	}
	if a.release == held {
		c.Timers[string(record.KeyHeldTimer(record.TimerWaitingRun, s.id.ref()))] = true
	} else if a.release != 0 {
		c.Timers[string(record.KeyTimer(a.release, record.TimerWaitingRun, s.id.ref()))] = true
	}
	switch {
	case (a.due != 0) != (a.next != 0), a.paused && a.next != 0:
		c.Bad("schedule %s has tick %d and timer %d, paused %v", s.name, a.next, a.due, a.paused)
	case a.next != 0 && (a.next <= a.last || s.before(a.next+1) != a.next):
		c.Bad("schedule %s: %d after %d is none of its ticks (law 8)", s.name, a.next, a.last)
	case a.next != 0 && s.after(a.last) != a.next:
		c.Bad("schedule %s: %d comes after %d, and not %d (law 8)", s.name, s.after(a.last), a.last, a.next)
	case a.waiting != 0 && a.running == 0 && a.release == 0:
		c.Bad("schedule %s: tick %d waits for nothing", s.name, a.waiting)
	}
}

// DumpSchedules writes one line for each schedule, for tests.
func (v View) DumpSchedules(b *strings.Builder) {
	v.Disk.Scan([]byte{record.TagSchedule}, []byte{record.TagSchedule + 1}, func(k, raw []byte) bool {
		ns, name := parseSchedule(k)
		s := v.schedule(ns, name)
		fmt.Fprintf(b, "schedule %s next %d waiting %d running %d fired %d skipped %d missed %d refused %d\n",
			name, s.NextTickMS, s.WaitingTickMS, s.Running, s.Fired, s.Skipped, s.Missed, s.Refused)
		return true
	})
}

// Describe returns the name of a schedule, for the report of an internal error.
func Describe(t *txn.Tx, id ScheduleID) string {
	a := loadProgress(t, id)
	if a == nil {
		return "a deleted schedule"
	}
	return "schedule " + a.name + " of namespace " + a.namespace
}

// Miscounted reports whether a schedule's count of running jobs differs from its index of them.
func Miscounted(t *txn.Tx) (wrong bool) {
	eachCounted(t, func(a *progress, running uint64) { wrong = wrong || a.running != running })
	return wrong
}

// Recount sets each schedule's count of running jobs from its index of them.
func Recount(t *txn.Tx) {
	eachCounted(t, func(a *progress, running uint64) {
		if a.running == running {
			return
		}
		a.running, a.dirty = running, true
		releaseWaiting(t, a)
	})
}

// eachCounted calls f for every schedule, with the number of its entries in the index of running
// jobs. It iterates over the definitions, because a new progress record is not stored until the
// next commit.
func eachCounted(t *txn.Tx, f func(a *progress, running uint64)) {
	running := make(map[ScheduleID]uint64)
	t.Ascend([]byte{record.TagRunning}, []byte{record.TagRunning + 1}, 0, func(k, _ []byte) {
		id, _ := parseRunning(k)
		running[id]++
	})
	var ids []ScheduleID
	t.Ascend([]byte{record.TagSchedule}, []byte{record.TagSchedule + 1}, 0, func(_, b []byte) {
		ids = append(ids, ScheduleID(record.NewDecoder("schedule", b).Raw(len(ScheduleID{}))))
	})
	for _, id := range ids {
		if a := loadProgress(t, id); a != nil {
			f(a, running[id])
		}
	}
}
