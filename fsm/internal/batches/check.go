package batches

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Check recounts the members of every batch and compares the result with its counters and state.
func (c Checker) Check() {
	type counts struct{ total, live, succeeded, failed, canceled uint64 }
	byBatch := make(map[record.BatchID]*counts)
	c.Machine.Stored().Scan([]byte{record.TagMember}, []byte{record.TagMember + 1}, func(key, b []byte) bool {
		if key[17] != record.PartMember {
			return true
		}
		id, member := parseMemberKey(key)
		n := byBatch[id]
		if n == nil {
			n = new(counts)
			byBatch[id] = n
		}
		n.total++
		s := decodeMember(b)
		_, actual, err := c.Machine.Stored().JobHead(member)
		switch s {
		case record.JobRunning:
			n.live++
			if err != nil || actual.Ended() {
				c.Bad("job %s of batch %s counts as living, and is %s", member, id, actual)
			}
		case record.JobSuccess:
			n.succeeded++
		case record.JobFailure:
			n.failed++
		case record.JobCanceled:
			n.canceled++
		}
		if err == nil && actual.Ended() != s.Ended() && jobInBatch(c.Machine, member, id) {
			c.Bad("job %s of batch %s is %s and counts as %s", member, id, actual, s)
		}
		return true
	})
	c.Machine.Stored().Scan([]byte{record.TagBatch}, []byte{record.TagBatch + 1}, func(key, raw []byte) bool {
		b := decodeBatch(record.BatchID(key[1:]), append([]byte(nil), raw...))
		if b.due != 0 {
			c.Timers[string(record.KeyTimer(b.due, record.TimerBatch, record.TaskRef{Job: b.id}))] = true
		}
		n := byBatch[b.id]
		if n == nil {
			n = new(counts)
		}
		delete(byBatch, b.id)
		if got := (counts{b.total, b.live, b.succeeded, b.failed, b.canceled}); got != *n && !b.deleting {
			c.Bad("batch %s has %+v and says %+v", b.id, *n, got)
		}
		if (b.state == record.BatchClosed && b.live == 0) || (b.state == record.BatchSuccess && b.succeeded != b.total) {
			c.Bad("batch %s is %s with %+v", b.id, b.state, *n)
		}
		for i := range numCallbacks {
			if !b.callbackJobs[i].IsZero() && (b.hasCallbacks&(1<<i) == 0 || b.dueCallbacks&(1<<i) != 0) {
				c.Bad("batch %s has made callback %s, and owes it", b.id, callbackNames[i])
			}
		}
		return true
	})
	for id := range byBatch {
		c.Bad("batch %s has members and no record", id)
	}
}

// jobInBatch reports whether the job with this ID belongs to the batch. The ID of a purged member
// may have been reused by an unrelated job.
func jobInBatch(m *kernel.Machine, id record.JobID, batch record.BatchID) bool {
	j := job.ReadJob(m.Stored(), id)
	return j != nil && slices.Contains(batchesOf(j), batch)
}
