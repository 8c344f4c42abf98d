package fsmtest

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// CloneJobs fills an idle store for tests of reads, a hundred times faster than jobs could run. It
// adds n jobs before the oldest, 10 ms apart, with their retention timers and dead-letter entries.
// The ith is a copy of a stored one-task job in state(i). Counters and queues stay as they are, so
// the state's invariants no longer hold.
func CloneJobs(s *store.Store, n int, state func(i int) record.JobState) (err error) {
	defer record.Catch(&err)
	const idTimeShift, apartMS, jobsPerCommit = 16, 10, 4000
	disk := job.Committed{Store: s.WriterReader()}
	originals := map[record.JobState]*original{}
	var oldestMS uint64
	for k, b := range disk.ScanTag(record.TagJob) {
		j := job.DecodeJob(record.ParseJobKey(k), b)
		if len(originals) == 0 {
			oldestMS = record.BigEndian.Uint64(j.ID[:]) >> idTimeShift
		}
		if originals[j.State] == nil {
			originals[j.State] = readOriginal(disk, j)
		}
	}
	var b store.Buffer
	for i := range n {
		var id record.JobID
		record.BigEndian.PutUint64(id[:], (oldestMS-uint64(n-i)*apartMS)<<idTimeShift)
		record.BigEndian.PutUint64(id[8:], uint64(i)*0x9e3779b97f4a7c15) // as hard to compress as a real ID
		o := originals[state(i)]
		for _, r := range o.records {
			b.SetLast(bytes.Replace(r.key, o.id[:], id[:], 1), r.value)
		}
		if o.purgeMS != 0 {
			b.SetLast(record.KeyTimer(o.purgeMS+int64(i)*apartMS, record.TimerPurgeJob, record.TaskRef{Job: id}), nil)
		}
		if i%jobsPerCommit == 0 || i == n-1 {
			record.Must(s.Commit(&b))
			b.Reset(1 << 20)
		}
	}
	return nil
}

// original is a job that CloneJobs copies.
type original struct {
	id      record.JobID
	purgeMS int64
	records []storedRecord
}

type storedRecord struct{ key, value []byte }

func readOriginal(disk job.Committed, j *job.Job) *original {
	o := &original{id: j.ID, purgeMS: j.PurgeMS}
	for _, tag := range []byte{record.TagJob, record.TagData, record.TagDead} {
		for k, b := range disk.ScanTag(tag) {
			if bytes.Contains(k, j.ID[:]) {
				o.records = append(o.records, storedRecord{bytes.Clone(k), bytes.Clone(b)})
			}
		}
	}
	return o
}
