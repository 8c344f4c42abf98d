package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/lease"
)

// ticks compares the jobs that schedules created with an independent model, which decides each tick
// (scheduled run) from the log's timestamps and job completions. jobs are the scheduled jobs in the
// final state. Schedules that were deleted, triggered or backfilled are skipped.
func ticks(entries []committedlog.Entry, jobs []*fsm.JobView) evidence.Verdict {
	v := evidence.Verdict{ID: "T2", Rule: "each scheduled run creates exactly the job that its policies call for, on time"}
	ticked := map[fsm.JobID]*fsm.JobView{}
	byName := map[string][]*fsm.JobView{}
	for _, j := range jobs {
		ticked[j.ID] = j
		byName[j.Schedule] = append(byName[j.Schedule], j)
	}
	models, rules := map[string]*schedule{}, zones{}
	now, ahead, timed, version := int64(0), int64(0), false, uint32(1)
	for _, e := range entries {
		if e.Result == nil {
			continue
		}
		if e.NowMS != 0 {
			if timed && ahead != e.Ahead() {
				v.Rule += NotChecked + "all schedules (the wall clock was changed)"
				return v
			}
			ahead, timed = e.Ahead(), true
		}
		now = max(now, e.NowMS+ahead)
		for name, m := range models {
			if m.createdAt == nil {
				m.createdAt = map[int64]int64{}
				for _, j := range byName[name] {
					m.createdAt[j.TickMS] = j.CreatedMS
				}
			}
			if m.version < stoppingVersion { // jobs that ended under an older version never count as stopping
				maps.DeleteFunc(m.leases, func(_ fsm.Fence, l tickLease) bool { return !m.running[l.tick] })
			}
			m.version = version
			m.entry(e.Index, now, e.Result.More)
			if m.stopping() {
				m.stoppedAt = now
			}
			m.leases.follow(e)
		}
		for i, c := range e.Commands {
			if e.Result.Answers[i].Refusal == nil {
				scheduled(models, rules, c, e.Index, now, version)
				version = max(version, c.GetFinishUpgrade().GetVersion())
			}
		}
		for _, g := range e.Result.Grants {
			if j := ticked[g.Task.Job]; j != nil && models[j.Schedule] != nil {
				models[j.Schedule].leases[g.Fence] = tickLease{j.TickMS, g.Session}
			}
		}
		for _, f := range e.Result.Finished {
			if j := ticked[f.Job]; j != nil && models[j.Schedule] != nil {
				delete(models[j.Schedule].running, j.TickMS)
			}
		}
	}
	var left []string
	for _, name := range slices.Sorted(maps.Keys(models)) {
		models[name].compare(&v, byName[name])
		if why := models[name].skipped; why != "" {
			left = append(left, name+" ("+why+")")
		}
	}
	if len(left) > 0 {
		v.Rule += NotChecked + strings.Join(left, ", ")
	}
	return v
}

// schedule is the model of one schedule.
type schedule struct {
	timetable
	created int64
	last    int64 // latest tick decided, or the schedule's start
	next    int64 // next tick; 0 if there is none
	due     int64 // when next is due, including jitter
	paused  bool
	running map[int64]bool // ticks whose jobs have not finished
	waiting int64          // tick queued behind earlier jobs
	made    map[int64]expectedJob
	skipped string // why the schedule is skipped, if it is

	version   uint32
	leases    tickLeases
	stoppedAt int64           // time of the last entry that began while a job was stopping
	createdAt map[int64]int64 // creation times of the real jobs, by tick
}

// expectedJob records where and when a tick must have created its job.
type expectedJob struct {
	index uint64
	at    int64
}

func newSchedule(c *fsmpb.SetSchedule, index uint64, now int64) *schedule {
	s := &schedule{created: now, paused: c.Paused, running: map[int64]bool{}, made: map[int64]expectedJob{}, leases: tickLeases{}}
	s.change(c, index, now, 0)
	return s
}

// change applies new settings. If the timing changes, it first decides a tick that is only waiting
// for its jitter (from editsVersion), and then restarts the schedule from now.
func (s *schedule) change(c *fsmpb.SetSchedule, index uint64, now int64, version uint32) {
	keeps := s.set != nil && version >= editsVersion
	if keeps {
		c = keepStart(c, s.set, now)
	}
	w, err := newTimetable(c, s.created)
	if err != nil {
		s.skipped = err.Error()
		return
	}
	retimed := s.set == nil || !w.same(&s.timetable)
	if retimed && keeps && !s.paused && s.next != 0 && s.next <= now {
		s.decide([]int64{s.next}, index, now)
	}
	if w.set.Overlap != fsmpb.Overlap_OVERLAP_QUEUE_ONE && w.set.Overlap != s.set.GetOverlap() {
		s.waiting = 0
	}
	s.timetable = w
	if retimed {
		s.from(now)
	}
}

// from advances the schedule to the first tick after ms.
func (s *schedule) from(ms int64) {
	s.last, s.next = ms, s.after(ms)
	s.due = s.dueAt(s.next)
}

// scheduled applies an accepted command to the models.
func scheduled(models map[string]*schedule, rules zones, c *fsmpb.Command, index uint64, now int64, version uint32) {
	switch k := c.Kind.(type) {
	case *fsmpb.Command_SetSchedule:
		s := models[k.SetSchedule.Name]
		set := rules.set(k.SetSchedule, s)
		if s != nil {
			s.change(set, index, now, version)
		} else {
			models[set.Name] = newSchedule(set, index, now)
		}
	case *fsmpb.Command_SetZones:
		rules.change(k.SetZones.Zones, models)
	case *fsmpb.Command_PauseSchedule:
		switch s := models[k.PauseSchedule.Name]; {
		case s == nil:
		case !k.PauseSchedule.Resume:
			s.paused, s.waiting = true, 0
		case s.paused:
			s.paused = false
			s.from(now)
		}
	case *fsmpb.Command_DeleteSchedule:
		skipSchedule(models[k.DeleteSchedule.Name], "it was deleted")
	case *fsmpb.Command_TriggerSchedule:
		skipSchedule(models[k.TriggerSchedule.Name], "it was triggered")
	case *fsmpb.Command_BackfillSchedule:
		skipSchedule(models[k.BackfillSchedule.Name], "it was backfilled")
	}
}

func skipSchedule(s *schedule, why string) {
	if s != nil {
		s.skipped = why
	}
}

// late returns how late a tick may fire, in ms, or 0 for no limit.
func (s *schedule) late() int64 {
	if s.set.LateMs == 0 && s.set.Missed == fsmpb.Missed_MISSED_SKIP {
		return 60_000
	}
	return s.set.LateMs
}

// entry decides the ticks that are due at an entry's time. more means that the entry deferred some
// due work. The model cannot tell which, so it skips the schedule from then on.
func (s *schedule) entry(index uint64, now int64, more bool) {
	if s.skipped != "" {
		return
	}
	if more {
		s.skipped = fmt.Sprintf("the entry at index %d was full", index)
		return
	}
	if s.waiting != 0 && s.mayRelease(now) {
		s.make(s.waiting, index, now)
		s.waiting = 0
	}
	if s.paused {
		return
	}
	var due []int64
	for s.next != 0 && s.due <= now {
		due = append(due, s.next)
		s.from(s.next)
	}
	if len(due) > 0 {
		s.decide(due, index, now)
	}
}

// decide applies the missed-run and overlap policies to the due ticks.
func (s *schedule) decide(due []int64, index uint64, now int64) {
	keep := 1
	if s.set.Missed == fsmpb.Missed_MISSED_FIRE_ALL {
		keep = int(s.set.MissedMax)
		keep = cmp.Or(keep, 100)
	}
	if len(due) > 1 && keep > 1 && s.set.Overlap != fsmpb.Overlap_OVERLAP_ALLOW && s.version >= stoppingVersion {
		s.skipped = "it was catching up under an overlap policy" // fsm/internal/queuemodel covers this case
		return
	}
	for _, at := range due[max(0, len(due)-keep):] {
		if late := s.late(); late > 0 && now-s.dueAt(at) > late {
			continue
		}
		switch busy := len(s.running) > 0 || s.waiting != 0 || s.stopping(); {
		case !busy || s.set.Overlap == fsmpb.Overlap_OVERLAP_ALLOW:
			s.make(at, index, now)
		case s.set.Overlap == fsmpb.Overlap_OVERLAP_CANCEL_OLD:
			clear(s.running)
			s.waiting = at
			if !s.stopping() {
				s.waiting = 0
				s.make(at, index, now)
			}
		case s.set.Overlap == fsmpb.Overlap_OVERLAP_QUEUE_ONE && s.waiting == 0:
			s.waiting = at
		}
	}
}

func (s *schedule) make(at int64, index uint64, now int64) {
	s.running[at] = true
	s.made[at] = expectedJob{index, now}
}

// compare checks the real jobs against the expected ones.
func (s *schedule) compare(v *evidence.Verdict, jobs []*fsm.JobView) {
	if s.skipped != "" {
		return
	}
	there := map[int64]*fsm.JobView{}
	for _, j := range jobs {
		if was := there[j.TickMS]; was != nil {
			v.Violate(fmt.Sprintf("schedule %s: the run at %s created two jobs, %s and %s", s.set.Name, clockText(j.TickMS), was.ID, j.ID))
		}
		there[j.TickMS] = j
		if _, ok := s.made[j.TickMS]; !ok {
			v.Violate(fmt.Sprintf("schedule %s: the run at %s created job %s, but its policies require skipping it", s.set.Name, clockText(j.TickMS), j.ID))
		}
	}
	for at, m := range s.made {
		v.Count++
		switch j := there[at]; {
		case j == nil:
			v.Violate(fmt.Sprintf("index %d: schedule %s: the run at %s created no job", m.index, s.set.Name, clockText(at)))
		case j.CreatedMS != m.at:
			v.Violate(fmt.Sprintf("index %d: schedule %s: the run at %s should create its job at %s, but did so at %s",
				m.index, s.set.Name, clockText(at), clockText(m.at), clockText(j.CreatedMS)))
		}
	}
}

func clockText(ms int64) string { return time.UnixMilli(ms).UTC().Format("15:04:05.000") }

const (
	// editsVersion is the cluster version from which updating a schedule keeps its phase and a run
	// that is waiting for its jitter.
	editsVersion = 2
	// stoppingVersion is the cluster version from which a canceled job counts as running until its
	// worker has released it.
	stoppingVersion = 5
	// stopNoticeMS is the longest delay between that release and the start of a waiting run.
	stopNoticeMS = 50
)

// tickLeases are the leases of one schedule's jobs that workers have not reported on.
type tickLeases map[fsm.Fence]tickLease

type tickLease struct {
	tick    int64
	session uint64
}

// follow removes the leases that an entry's commands end. A rejected report ends one too.
func (held tickLeases) follow(e committedlog.Entry) {
	for _, c := range e.Commands {
		lease.End(held, c, func(l tickLease) uint64 { return l.session })
	}
}

// stopping reports whether one of the schedule's jobs has ended while a worker still holds its
// lease.
func (s *schedule) stopping() bool {
	for _, l := range s.leases {
		if s.version >= stoppingVersion && !s.running[l.tick] {
			return true
		}
	}
	return false
}

// mayRelease reports whether the waiting run starts in an entry at this time. After a worker has
// released its lease, any time within stopNoticeMS is right, so the model follows the job's real
// creation.
func (s *schedule) mayRelease(now int64) bool {
	if len(s.running) > 0 || s.stopping() {
		return false
	}
	deadline := s.stoppedAt + stopNoticeMS
	superseded := s.next != 0 && s.due <= deadline
	return s.stoppedAt < s.waiting || s.createdAt[s.waiting] == now || (now >= deadline && !superseded)
}
