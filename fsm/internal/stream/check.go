package stream

import (
	"maps"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// CheckJob compares a job's events with its header and with the heads of its tasks' lists. It also
// checks that readers were told of exactly the batches that have lost their values.
func CheckJob(disk job.Committed, j *job.Job, bad func(format string, args ...any)) {
	scan := func(prefix []byte, f func(rest, value []byte)) {
		disk.Scan(prefix, record.PrefixEnd(prefix), func(key, value []byte) bool {
			f(key[len(prefix):], value)
			return true
		})
	}
	if !j.Streams {
		if disk.Get(job.KeyStreamHeader(j.ID)) != nil {
			bad("job %s has streams and does not say so", j.ID)
		}
		return
	}
	h := j.StreamHeader(disk)
	found := job.StreamHeader{Expired: h.Expired, Last: h.Expired, ExpiredMS: h.ExpiredMS, EarlierRuns: h.EarlierRuns}
	newest := map[string]uint64{}
	unannounced := map[uint64]bool{}
	scan(keyEvents(j.ID), func(number, b []byte) {
		n := record.BigEndian.Uint64(number)
		e := decodeEvent(b)
		found.Last++
		found.Bytes += e.size()
		if n != found.Last || e.previous >= n {
			bad("stream event %d of job %s is out of sequence", n, j.ID)
		}
		if e.isBatch() && n > h.EarlierRuns {
			found.RunBytes += e.size()
		}
		if e.isBatch() {
			newest[e.path] = n
		} else if len(e.withdrawn) == 0 {
			unannounced[n] = true
		}
		for _, batch := range e.withdrawn {
			if batch > h.Expired && !unannounced[batch] {
				bad("stream event %d of job %s wrongly withdraws event %d", n, j.ID, batch)
			}
			delete(unannounced, batch)
		}
	})
	if found != h || h.RunBytes > maxOverflowBytes {
		bad("the streams of job %s have %+v and say %+v", j.ID, found, h)
	}
	if len(unannounced) > 0 {
		bad("job %s has withdrawn %d batches without an event", j.ID, len(unannounced))
	}
	heads := map[string]uint64{}
	scan(keyHead(j.ID, ""), func(path, b []byte) { heads[string(path)] = decodeHead(b) })
	if !maps.Equal(heads, newest) {
		bad("the stream heads of job %s are not the newest batches of its tasks", j.ID)
	}
}
