package schedules

import "github.com/fanfold/fanfold/fsm/record"

// Describe returns the name of a schedule, for the report of an internal error.
func (t Tx) Describe(id ScheduleID) string {
	a := t.progress(id)
	if a == nil {
		return "a deleted schedule"
	}
	return "schedule " + a.name + " of namespace " + a.namespace
}

// Miscounted reports whether a schedule's count of running jobs differs from its index of them.
func (t Tx) Miscounted() (wrong bool) {
	t.eachCounted(func(a *progress, running uint64) { wrong = wrong || a.running != running })
	return wrong
}

// Recount sets each schedule's count of running jobs from its index of them.
func (t Tx) Recount() {
	t.eachCounted(func(a *progress, running uint64) {
		if a.running == running {
			return
		}
		a.running, a.dirty = running, true
		t.releaseWaiting(a)
	})
}

// eachCounted calls f for every schedule, with the number of its entries in the index of running
// jobs. It iterates over the definitions, because a new progress record is not stored until the
// next commit.
func (t Tx) eachCounted(f func(a *progress, running uint64)) {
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
		if a := t.progress(id); a != nil {
			f(a, running[id])
		}
	}
}
