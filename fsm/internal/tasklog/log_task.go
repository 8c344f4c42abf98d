package tasklog

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

const (
	// LogTextMax is the length, in bytes, to which a log line is truncated.
	LogTextMax = 4 << 10
	// LogTaskMax and LogChunksMax limit the bytes and the chunks that are kept for one task.
	LogTaskMax   = 64 << 10
	LogChunksMax = 256
	// LogJobMax limits the bytes that are kept for all tasks of a job.
	LogJobMax = 4 << 20
)

// LogTask stores the lines that running tasks have logged, and evicts the oldest lines beyond 64
// KiB per task or 4 MiB per job.
//
// It never rejects the command. Lines from an attempt whose lease has ended are dropped and
// counted. Lines from a revoked attempt are accepted, because they may show how the task was
// interrupted.
func LogTask(t *txn.Tx, c *fsmpb.LogTask) txn.Answer {
	for _, l := range c.Tasks {
		ref, fence, _, held, refusal := worker.FindReported(t, c.Session, l.Fence, l.Task)
		if refusal != nil || held == nil || !appendLog(t, ref, fence, l) {
			t.Counters().LogLinesDropped += uint64(len(l.Lines))
		}
	}
	return txn.Answer{}
}

// appendLog adds a chunk to a job's log and evicts old chunks as needed. It stores nothing and
// reports false if the attempt does not belong to the job, as when the job was purged and its ID
// reused.
func appendLog(t *txn.Tx, ref record.TaskRef, fence record.Fence, l *fsmpb.TaskLines) bool {
	j := t.Job(ref.Job)
	if j == nil {
		return false
	}
	tk := t.Task(j, ref)
	if tk == nil || !tk.Runs(fence) {
		return false
	}
	addChunk(t, j, logChunk{ref: ref, fence: fence, attempt: tk.Attempts + 1, lines: l.Lines}, uint64(l.Dropped))
	return true
}

// addChunk stores a chunk unless it is empty, and counts the lines that its worker has dropped.
func addChunk(t *txn.Tx, j *job.Job, c logChunk, dropped uint64) {
	ref, log := c.ref, loadJobLog(t, j)
	log.Dropped += dropped
	if j.Plan.Graph.Again != nil && t.Since(meta.VersionPastRuns) {
		c.run = job.ReadRunInfo(t, j.ID).Number
	}
	for _, line := range c.lines {
		line.Text = refusal.Truncate(line.Text, LogTextMax)
	}
	if len(c.lines) > 0 {
		b := c.encode()
		task := loadTaskLog(t, ref)
		task.chunks = append(task.chunks, chunkInfo{log.Next, uint64(len(b))})
		task.bytes += uint64(len(b))
		log.Bytes += uint64(len(b))
		t.Set(record.KeyLogChunk(j.ID, log.Next), b)
		log.Next++
		t.Counters().LogLines += uint64(len(c.lines))
		for (task.bytes > LogTaskMax && len(task.chunks) > 1) || len(task.chunks) > LogChunksMax {
			dropLogChunk(t, j, log, task)
		}
		t.Set(record.KeyTaskLog(ref), task.encode())
		for log.Bytes > LogJobMax {
			dropOldestLog(t, j, log)
		}
	}
	t.Set(record.KeyJobLog(j.ID), log.encode())
	t.MarkChanged(j)
}

// dropLogChunk evicts the oldest chunk of a task.
func dropLogChunk(t *txn.Tx, j *job.Job, log *jobLog, task *taskLog) {
	key := record.KeyLogChunk(j.ID, task.chunks[0].n)
	lines := uint64(len(decodeLogChunk(t.MustGet(key)).lines))
	t.Del(key)
	task.bytes -= task.chunks[0].size
	log.Bytes -= task.chunks[0].size
	task.chunks = task.chunks[1:]
	log.Dropped += lines
	t.Counters().LogLinesDropped += lines
}

// dropOldestLog evicts the oldest chunk of a job. It has to search for it, because evictions by
// dropLogChunk leave gaps in the numbering.
func dropOldestLog(t *txn.Tx, j *job.Job, log *jobLog) {
	var ref record.TaskRef
	t.Ascend(record.KeyLogChunk(j.ID, log.First), record.KeyLogChunk(j.ID, log.Next), 1, func(k, v []byte) {
		log.First = record.ParseLogChunk(k) + 1
		ref = decodeLogChunk(v).ref
		ref.Job = j.ID
	})
	task := loadTaskLog(t, ref)
	dropLogChunk(t, j, log, task)
	if len(task.chunks) == 0 {
		t.Del(record.KeyTaskLog(ref))
		return
	}
	t.Set(record.KeyTaskLog(ref), task.encode())
}

// jobLog is the header of a job's log. Its chunks have numbers in [First, Next).
type jobLog struct {
	First, Next uint64
	Bytes       uint64
	Dropped     uint64 // number of lines that were dropped
}

func (l *jobLog) encode() []byte {
	e := record.NewEncoder(16)
	e.Uint(l.First)
	e.Uint(l.Next)
	e.Uint(l.Bytes)
	e.Uint(l.Dropped)
	return e
}

// DecodeJobLog decodes the header of a job's log.
func DecodeJobLog(b []byte) *jobLog {
	d := record.NewDecoder("job log", b)
	l := &jobLog{First: d.Uint(), Next: d.Uint(), Bytes: d.Uint(), Dropped: d.Uint()}
	d.End()
	return l
}

func loadJobLog(t *txn.Tx, j *job.Job) *jobLog {
	if b := t.Get(record.KeyJobLog(j.ID)); b != nil {
		return DecodeJobLog(b)
	}
	j.Logged, j.Dirty = true, true
	return &jobLog{First: 1, Next: 1}
}

// taskLog is the header of a task's log. It lists the task's chunks, oldest first.
type taskLog struct {
	bytes  uint64
	chunks []chunkInfo
}

// chunkInfo is the number and the size in bytes of one chunk.
type chunkInfo struct{ n, size uint64 }

func (l *taskLog) encode() []byte {
	e := record.NewEncoder(16 + 8*len(l.chunks))
	e.Uint(l.bytes)
	e.Uint(uint64(len(l.chunks)))
	for _, c := range l.chunks {
		e.Uint(c.n)
		e.Uint(c.size)
	}
	return e
}

func decodeTaskLog(b []byte) *taskLog {
	d := record.NewDecoder("task log", b)
	l := &taskLog{bytes: d.Uint()}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		l.chunks = append(l.chunks, chunkInfo{d.Uint(), d.Uint()})
	}
	d.End()
	return l
}

func loadTaskLog(t *txn.Tx, ref record.TaskRef) *taskLog {
	if b := t.Get(record.KeyTaskLog(ref)); b != nil {
		return decodeTaskLog(b)
	}
	return new(taskLog)
}

// logChunk holds consecutive lines of one attempt.
type logChunk struct {
	ref     record.TaskRef // the job ID is not stored
	fence   record.Fence
	attempt uint32
	lines   []*fsmpb.LogLine
	run     uint64 // how often the job had continued as new; stored from VersionPastRuns on
}

func (c *logChunk) encode() []byte {
	size := 40
	for _, l := range c.lines {
		size += len(l.Text) + 12
	}
	e := record.NewEncoder(size)
	e.Uint(uint64(c.ref.Step))
	e.Uint(c.ref.Shard)
	e.Fence(c.fence)
	e.Uint(uint64(c.attempt))
	e.Uint(uint64(len(c.lines)))
	for _, l := range c.lines {
		e.Int(l.TimeMs)
		e.Int(int64(l.Level))
		e.Str(l.Text)
	}
	if c.run > 0 {
		e.Uint(c.run)
	}
	return e
}

func decodeLogChunk(b []byte) *logChunk {
	d := record.NewDecoder("log chunk", b)
	c := &logChunk{ref: record.TaskRef{Step: d.U32(), Shard: d.Uint()}, fence: d.Fence(), attempt: d.U32()}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		c.lines = append(c.lines, &fsmpb.LogLine{TimeMs: d.Int(), Level: int32(d.Int()), Text: d.Str()})
	}
	if len(d.Rest) > 0 {
		c.run = d.Uint()
	}
	d.End()
	return c
}

// RunEnded deletes the log of a run before its job continues as new, before VersionPastRuns. Every
// run reuses the same keys, so a scan would step over the tombstones of all earlier runs. A short
// log is therefore read key by key.
func RunEnded(t *txn.Tx, j *job.Job) {
	if !j.Logged || t.Since(meta.VersionPastRuns) {
		return
	}
	log := loadJobLog(t, j)
	drop := func(key, chunk []byte) {
		ref := decodeLogChunk(chunk).ref
		ref.Job = j.ID
		t.Del(record.KeyTaskLog(ref))
		t.Del(key)
		t.Spend(2*txn.KeyCost + len(chunk)/txn.ReadBytesPerCost)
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
