// Package tasklog stores the lines that running tasks write to sdk.Log.
//
// LogTask stores the lines of one task in one command as a chunk. Chunks are numbered
// consecutively within a job, so View.Logs follows all of a job's tasks with one cursor. The job
// and each task have a header that tracks their chunks and total size. When a task exceeds
// LogTaskMax or a job exceeds LogJobMax, its oldest chunks are evicted. A log is deleted with its
// job.
package tasklog

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of task logs to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// CheckJob compares the chunks of a job's log with the headers of the job and of its tasks.
func (c Checker) CheckJob(j *job.Job) {
	head := c.Machine.Stored().Get(record.KeyJobLog(j.ID))
	if (head != nil) != j.Logged {
		c.Bad("job %s logged: %v, and a log: %v", j.ID, j.Logged, head != nil)
	}
	if head == nil {
		return
	}
	l := DecodeJobLog(head)
	var total uint64
	chunks := make(map[uint64]chunkInfo)
	first, last := record.KeyLogChunk(j.ID, 0), record.KeyLogChunk(j.ID, ^uint64(0))
	c.Machine.Stored().Scan(first, last, func(k, b []byte) bool {
		n := record.ParseLogChunk(k)
		if n < l.First || n >= l.Next {
			c.Bad("chunk %d of the log of job %s is not in [%d, %d)", n, j.ID, l.First, l.Next)
		}
		total += uint64(len(b))
		chunks[n] = chunkInfo{n, uint64(len(b))}
		return true
	})
	if total != l.Bytes || total > LogJobMax {
		c.Bad("the log of job %s has %d bytes and says %d, of %d", j.ID, total, l.Bytes, LogJobMax)
	}
	prefix := record.KeyTaskLog(record.TaskRef{Job: j.ID})[:19]
	c.Machine.Stored().Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		ref, task := record.ParseTaskLog(k), decodeTaskLog(bytes.Clone(b))
		var sum uint64
		for _, p := range task.chunks {
			if chunks[p.n] != p {
				c.Bad("task %s says its log has chunk %d of %d bytes, and it has %d", ref, p.n, p.size, chunks[p.n].size)
			}
			delete(chunks, p.n)
			sum += p.size
		}
		if sum != task.bytes || sum == 0 || (sum > LogTaskMax && len(task.chunks) > 1) || len(task.chunks) > LogChunksMax {
			c.Bad("the log of task %s has %d bytes in %d chunks and says %d", ref, sum, len(task.chunks), task.bytes)
		}
		return true
	})
	for n := range chunks {
		c.Bad("chunk %d of the log of job %s belongs to no task", n, j.ID)
	}
}
