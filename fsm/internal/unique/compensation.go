package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A job's compensation normally waits for those of its children. If it gets stuck or is canceled,
// the job settles while they may still run. Searching a family for them could take 100,000 reads in
// one entry, so each key counts the compensation jobs that run below its holders, and drains until
// there are none.

func keyCompensations(h record.KeyHash) []byte {
	return append(append(record.NewKey(record.TagKeyQueue), 'n'), h[:]...)
}

// keyCountedBy returns the key that lists the hashes of the keys that count a compensation job. Its
// ancestors may be purged before it ends.
func keyCountedBy(id record.JobID) []byte {
	return append(append(record.NewKey(record.TagKeyQueue), 'c'), id[:]...)
}

// CompensationRuns counts a new or retried compensation job under the keys of the ancestors of the
// job that it compensates.
func CompensationRuns(t *txn.Tx, j *job.Job) {
	if len(j.Opts.TopKey) == 0 || !t.Since(meta.VersionKeyOrder) {
		return
	}
	of := t.Lookup(j.Opts.UndoOf) // manage.Above finds it only when the new job is stored in its record
	if of == nil {
		return
	}
	var hashes []byte
	for x := manage.Above(t, of); x != nil; x = manage.Above(t, x) {
		if u := x.Opts.Unique; queues(u) || u.GetSharedScope() != "" {
			h := hashOf(x)
			hashes = append(hashes, h[:]...)
			countCompensation(t, h, 1)
		}
	}
	if hashes != nil {
		t.Set(keyCountedBy(j.ID), hashes)
	}
}

// CompensationEnded reverses CompensationRuns.
func CompensationEnded(t *txn.Tx, j *job.Job) {
	if len(j.Opts.TopKey) == 0 || !t.Since(meta.VersionKeyOrder) {
		return
	}
	hashes := slices.Clone(t.Get(keyCountedBy(j.ID)))
	for h := range slices.Chunk(hashes, len(record.KeyHash{})) {
		countCompensation(t, record.KeyHash(h), -1)
	}
	if len(hashes) > 0 {
		t.Del(keyCountedBy(j.ID))
	}
}

func countCompensation(t *txn.Tx, h record.KeyHash, change int) {
	t.Spend(2 * txn.KeyCost)
	if n := compensations(t, h) + uint64(change); n > 0 {
		t.Set(keyCompensations(h), record.EncodeCount(n))
	} else {
		t.Del(keyCompensations(h))
	}
}

// compensations returns how many compensation jobs a key counts.
func compensations(r reader, h record.KeyHash) uint64 {
	if b := r.Get(keyCompensations(h)); b != nil {
		return record.DecodeCount("compensations below a key", b)
	}
	return 0
}

// checkCompensations compares the counts with the lists of the compensation jobs.
func (c Checker) checkCompensations() {
	disk, counts := c.Machine.Stored(), map[record.KeyHash]uint64{}
	lists, counters := keyCountedBy(record.JobID{})[:2], keyCompensations(record.KeyHash{})[:2]
	disk.Scan(lists, record.PrefixEnd(lists), func(k, hashes []byte) bool {
		if j := job.ReadJob(disk, record.JobID(k[2:])); j == nil || j.State.Ended() {
			c.Bad("a unique key counts the compensation job %s, which has ended", record.JobID(k[2:]))
		}
		for h := range slices.Chunk(hashes, len(record.KeyHash{})) {
			counts[record.KeyHash(h)]++
		}
		return true
	})
	disk.Scan(counters, record.PrefixEnd(counters), func(k, _ []byte) bool {
		h := record.KeyHash(k[2:])
		if n := compensations(disk, h); n != counts[h] {
			c.Bad("the unique key %x has %d compensation jobs, and says %d", h, counts[h], n)
		}
		delete(counts, h)
		return true
	})
	if len(counts) > 0 {
		c.Bad("%d unique keys do not count their compensation jobs", len(counts))
	}
}
