package unique

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// mayWait reports whether the key's mode lets a job wait for the holder, as uniqueKey.Next.
func (t Tx) mayWait(u *fsmpb.Unique) bool {
	return u.Mode == fsmpb.Unique_KEEP_LATEST ||
		u.Mode == fsmpb.Unique_UNIQUE && u.OnConflict == fsmpb.Unique_REPLACE && t.Since(kernel.VersionSettled)
}

// JobEnded releases the key of a job that has ended. If the job may need compensation, it leaves
// that to JobSettled.
func (t Tx) JobEnded(j *kernel.Job) {
	u := j.Opts.Unique
	h := t.hashOf(j)
	switch k := t.key(h); {
	case k == nil || u.Mode == fsmpb.Unique_THROTTLE:
	case k.Next == j.ID:
		k.Next = record.JobID{}
		t.setKey(h, k)
	case k.Holder != j.ID || k.draining:
	case j.State == record.JobSuccess || u.Mode == fsmpb.Unique_DEBOUNCE || !t.Since(kernel.VersionSettled):
		t.release(h, k)
	}
}

// JobSettled releases the key of an ended job once its compensation is over, if the job still holds
// it.
func (t Tx) JobSettled(j *kernel.Job) {
	if !t.Since(kernel.VersionSettled) || j.Opts.Unique.Mode == fsmpb.Unique_THROTTLE {
		return
	}
	h := t.hashOf(j)
	if k := t.key(h); k != nil && k.Holder == j.ID && !k.draining && !t.beginDraining(j, h, k) {
		t.release(h, k)
	}
}

// release frees a key, or passes it to the job that waits for it.
func (t Tx) release(h record.KeyHash, k *uniqueKey) {
	t.dropKey(h, k)
	if k.Next.IsZero() {
		return
	}
	next := t.Job(k.Next)
	k = &uniqueKey{Holder: next.ID}
	t.startPeriod(h, k, next.Opts.Unique)
	t.setKey(h, k)
	t.LimitTime(next) // the wait for the key does not count toward the job's timeout
	if t.MayStart(next) {
		t.Start(next)
	}
}

// PeriodOver releases a key whose period has ended. Its holder continues without it.
func (t Tx) PeriodOver(h record.KeyHash) {
	if k := t.key(h); k != nil {
		k.until = 0 // the timer has just fired, so there is none to clear
		if t.stillDraining(k) {
			t.recheckDraining(h, k)
			return
		}
		t.release(h, k)
	}
}
