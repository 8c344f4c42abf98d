package tasklog

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// RunEnded deletes the log of a run before its job continues as new. Every run reuses the same
// keys, so a scan would step over the tombstones of all earlier runs. A short log is therefore read
// key by key.
func (t Tx) RunEnded(j *kernel.Job) {
	if !j.Logged {
		return
	}
	log := t.jobLog(j)
	drop := func(key, chunk []byte) {
		ref := decodeLogChunk(chunk).ref
		ref.Job = j.ID
		t.Del(record.KeyTaskLog(ref))
		t.Del(key)
		t.Spend(2*kernel.KeyCost + len(chunk)/kernel.ReadPerCost)
	}
	if log.Next-log.First > LogChunksMax { // a long log may have large gaps, where chunks were evicted
		t.Scan(record.KeyLogChunks(j.ID), func(key, chunk []byte) bool { drop(key, chunk); return true })
	} else {
		for n := log.First; n < log.Next; n++ {
			key := record.KeyLogChunk(j.ID, n)
			if chunk := t.Get(key); chunk != nil {
				drop(key, chunk)
			}
		}
	}
	t.Del(record.KeyJobLog(j.ID))
}
