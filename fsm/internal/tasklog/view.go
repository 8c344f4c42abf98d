package tasklog

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// LogView is one line of a job's log.
type LogView struct {
	Step    string
	Shard   uint64
	Attempt uint32 // from 1
	Run     uint64 // how often the job had continued as new
	TimeMS  int64  // by the worker's clock
	Level   int32  // a log/slog level
	Text    string
}

// LogFilter selects lines of a job's log.
type LogFilter struct {
	Step     string  // "" = all
	Shard    *uint64 // nil = all
	MinLevel int32
}

// LogPage is one page of a job's log.
type LogPage struct {
	Lines   []LogView
	Next    uint64 // position at which the next page starts
	More    bool   // more chunks are already available
	Ended   bool   // the job has ended
	Dropped uint64 // lines of the job that were dropped because of size limits
}

// Logs reads up to limit chunks of a job's log, oldest first, starting at the given position (0 for
// the beginning). It returns ErrNotFound for an unknown job.
func (v View) Logs(id record.JobID, f LogFilter, after uint64, limit int) (p LogPage, err error) {
	defer record.Catch(&err)
	_, state, err := v.Disk.JobHead(id)
	if err != nil {
		return p, err
	}
	p.Ended, p.Next = state.Ended(), after
	head := v.Disk.Get(record.KeyJobLog(id))
	if head == nil {
		return p, nil
	}
	h := DecodeJobLog(head)
	p.Dropped = h.Dropped
	g := v.StoredGraph(job.GraphOf(v.Disk.MustGet(record.KeyJob(id))))
	scanned := 0
	v.Disk.Scan(record.KeyLogChunk(id, max(after, h.First)), record.KeyLogChunk(id, h.Next), func(k, b []byte) bool {
		scanned++
		if scanned > limit {
			p.More = true
			return false
		}
		p.Next = record.ParseLogChunk(k) + 1
		c := decodeLogChunk(bytes.Clone(b))
		step := g.Step(dag.StepID(c.ref.Step)).Name
		if (f.Step != "" && f.Step != step) || (f.Shard != nil && *f.Shard != c.ref.Shard) {
			return true
		}
		p.Lines = append(p.Lines, f.lines(step, c)...)
		return true
	})
	return p, nil
}

func (f LogFilter) lines(step string, c *logChunk) (lines []LogView) {
	for _, l := range c.lines {
		if l.GetLevel() >= f.MinLevel {
			lines = append(lines, lineView(step, c, l))
		}
	}
	return lines
}

func lineView(step string, c *logChunk, l *fsmpb.LogLine) LogView {
	return LogView{Step: step, Shard: c.ref.Shard, Attempt: c.attempt, Run: c.run, TimeMS: l.GetTimeMs(), Level: l.GetLevel(), Text: l.GetText()}
}
