package unique

import (
	"bytes"
	"cmp"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// CheckJob records an active job under its key, and reports whether the job is waiting for that
// key.
func (c Checker) CheckJob(j *job.Job) (held bool) {
	u := j.Opts.Unique
	if u == nil {
		return false
	}
	h := UniqueHash(j.Namespace, j.Plan.Graph.Name, u)
	if running := c.key(runningHash(h)); running.Holder == j.ID && !running.draining {
		h = runningHash(h)
	}
	k := c.key(h)
	place, queued := placeOf(c.Machine.Stored(), j)
	switch {
	case queued && (j.State.Ended() || (place != hasTurn && !bytes.Equal(c.Machine.Stored().Get(keyQueued(h, place)), j.ID[:]))):
		c.Bad("job %s is %s, and does not have its place %d in the queue of the unique key %q", j.ID, j.State, place, u.Key)
	case queued && place == hasTurn && !c.hasTurnTimer(j.ID):
		c.Bad("job %s has got the unique key %q, and nothing will start it", j.ID, u.Key)
	}
	if (queued && place != hasTurn) || (k.Holder != j.ID && queues(u) && k.covers(j)) {
		return queued
	}
	if j.State.Ended() && !(k.Holder == j.ID && j.Active(c.Machine.Stored())) {
		return false
	}
	if c.Memory[txn.MemoryUnique] == nil {
		c.Memory[txn.MemoryUnique] = make(map[record.KeyHash][]*job.Job)
	}
	active := c.Memory[txn.MemoryUnique].(map[record.KeyHash][]*job.Job)
	active[h] = append(active[h], j)
	return k.Next == j.ID || queued
}

func (c Checker) hasTurnTimer(id record.JobID) (yes bool) {
	c.Machine.Stored().Scan([]byte{record.TagTimer}, record.KeyTimer(c.Machine.StoredNowMS()+2, 0, record.TaskRef{}), func(k, _ []byte) bool {
		_, kind, ref := record.ParseTimer(k)
		yes = kind == record.TimerKeyTurn && ref.Job == id
		return !yes
	})
	return yes
}

// checkQueue verifies the header of a key's queue, and that its jobs know their places.
func (c Checker) checkQueue(h record.KeyHash, want keyQueue) {
	disk, got := c.Machine.Stored(), keyQueue{last: want.last}
	disk.Scan(keyQueued(h, 0), keyQueued(h, want.last+1), func(k, id []byte) bool {
		place := record.BigEndian.Uint64(k[len(k)-8:])
		got.first, got.count = cmp.Or(got.first, place), got.count+1
		if !bytes.Equal(disk.Get(keyPlace(record.JobID(id))), record.EncodeCount(place)) || disk.Get(record.KeyJob(record.JobID(id))) == nil {
			c.Bad("place %d in the queue of the unique key %x belongs to job %s, which is not there", place, h, record.JobID(id))
		}
		return true
	})
	if got != want {
		c.Bad("the unique key %x has the queue %+v, and says %+v", h, got, want)
	}
}

// key reads the record of a key. It returns an empty record for a free key.
func (c Checker) key(h record.KeyHash) *uniqueKey {
	if b := c.Machine.Stored().Get(KeyUnique(h)); b != nil {
		return DecodeUniqueKey(b)
	}
	return new(uniqueKey)
}

// Check verifies that no key has more active jobs than its mode allows, and that the records of the
// keys agree with the jobs.
func (c Checker) Check() {
	active, _ := c.Memory[txn.MemoryUnique].(map[record.KeyHash][]*job.Job)
	for h, jobs := range active {
		u := jobs[0].Opts.Unique
		exclusive := u.Mode == fsmpb.Unique_UNIQUE
		for _, j := range jobs {
			exclusive = exclusive && j.Opts.Unique.PeriodMs == 0 && j.Opts.Unique.Scope != fsmpb.Unique_UNTIL_START
		}
		maxJobs := 1
		if len(jobs) == 2 && !c.key(h).Next.IsZero() && (jobs[0].State.Ended() || jobs[1].State.Ended()) {
			maxJobs = 2 // one waits for the compensation of the other
		}
		if (exclusive && len(jobs) > maxJobs) || (u.Mode == fsmpb.Unique_KEEP_LATEST && len(jobs) > 2) {
			c.Bad("%d jobs live with the unique key %q (law 9)", len(jobs), u.Key)
		}
		if c.Machine.Stored().Get(KeyUnique(h)) == nil && (exclusive || u.Mode == fsmpb.Unique_KEEP_LATEST) {
			c.Bad("job %s lives and its unique key %q is free (law 9)", jobs[0].ID, u.Key)
		}
	}
	c.checkCompensations()
	queued := uint64(0)
	c.Machine.Stored().Scan([]byte{record.TagUnique}, []byte{record.TagUnique + 1}, func(key, b []byte) bool {
		h, k := record.KeyHash(key[1:]), DecodeUniqueKey(b)
		c.checkQueue(h, k.queue)
		queued += k.queue.count
		holds := false
		waits := k.Next.IsZero()
		throttle := false
		for _, j := range active[h] {
			holds = holds || j.ID == k.Holder
			waits = waits || j.ID == k.Next
		}
		if k.until != 0 {
			c.Timers[string(record.KeyTimer(k.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(h)}))] = true
			throttle = len(active[h]) == 0 || active[h][0].Opts.Unique.Mode == fsmpb.Unique_THROTTLE
		}
		if (!holds && !throttle && !k.draining) || !waits {
			c.Bad("unique key %x is held by %s and waited for by %s, which do not live (law 9)", h, k.Holder, k.Next)
		}
		return true
	})
	prefix := append(record.NewKey(record.TagKeyQueue), 'q')
	c.Machine.Stored().Scan(prefix, record.PrefixEnd(prefix), func(_, _ []byte) bool { queued--; return true })
	if queued != 0 {
		c.Bad("jobs are queued for unique keys that do not list them")
	}
}
