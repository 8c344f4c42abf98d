package deadletter

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// CheckJob verifies that a job in FAILURE is in the dead-letter queue, with its last error, unless
// it was replaced.
func (c Checker) CheckJob(j *job.Job) {
	if j.State != record.JobFailure || len(j.Opts.ReplacedBy) > 0 {
		return
	}
	e := c.Machine.Stored().LastError(j.FailedAt, record.PrefixEnd(record.KeyAttempts(j.FailedAt)))
	if e == nil {
		c.Bad("job %s has failed without an error", j.ID)
		return
	}
	want := newDeadJob(j, e, func(id uint32) string { return c.Machine.QueueByID(id).Name })
	got := c.Machine.Stored().Get(want.key())
	mayBeHandled := len(j.Opts.Parent) > 0 && c.Machine.Version() >= meta.VersionHandledErrors
	if mayBeHandled && got == nil {
		return
	}
	if c.Memory[txn.MemoryDead] == nil {
		c.Memory[txn.MemoryDead] = make(map[string]bool)
	}
	c.Memory[txn.MemoryDead].(map[string]bool)[string(want.key())] = true
	if len(got) > len(want.encode()) { // an entry from before VersionErrorGroups has no group
		want.group = job.ErrorGroup(e, meta.VersionErrorGroups)
	}
	if string(got) != string(want.encode()) {
		c.Bad("job %s is in the dead set as %x, should be %x", j.ID, got, want.encode())
	}
}

// Check verifies that the dead-letter queue holds no other jobs, and that every running redrive has
// its timer.
func (c Checker) Check() {
	dead, _ := c.Memory[txn.MemoryDead].(map[string]bool)
	c.Index("dead job", record.TagDead, dead)
	c.checkStuck()
	c.checkUncertain()
	c.Machine.Stored().Scan([]byte{record.TagRedrive}, []byte{record.TagRedrive + 1}, func(k, b []byte) bool {
		d := decodeRedrive(RedriveID(k[1:]), append([]byte(nil), b...))
		if d.hasTimer() {
			c.Timers[string(record.KeyTimer(d.dueMS, record.TimerRedrive, record.TaskRef{Job: record.JobID(d.id)}))] = true
		}
		return true
	})
}
