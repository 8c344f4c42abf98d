package view

import (
	"bytes"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Known is the searchable text of a job: its keys, headers, attributes, schedule and batch, the
// reason why it was canceled or failed, and the start of its input.
type Known struct {
	ID    record.JobID
	Graph record.GraphHash // GraphNames returns the searchable text of the graph
	Text  []byte           // in lower case, with a zero byte after each part
}

const (
	searchInputBytes = 128 // bytes of the input that are searchable
	errorPrefixBytes = 200 // bytes of an error message, as in the dead-letter queue
)

// EachKnown calls f with the searchable text of each job, newest ID first, starting after the given
// ID (zero for the first), until f returns false. The argument of f is valid only during the call.
func (v View) EachKnown(after record.JobID, f func(*Known) bool) (err error) {
	_, err = v.ScanKnown(JobScan{After: after}, f)
	return err
}

// ScanKnown is like Summarizer.Scan, but yields searchable text as EachKnown does.
func (v View) ScanKnown(s JobScan, f func(*Known) bool) (next record.JobID, err error) {
	defer record.Catch(&err)
	var k Known
	return v.eachJob(s, func(j *job.Job) bool {
		k.ID, k.Graph = j.ID, j.Graph
		k.Text = lower(v.appendSearchText(k.Text[:0], j, j.InputOf(v.Disk, j.ID)))
		return f(&k)
	}), nil
}

func (v View) appendSearchText(to []byte, j *job.Job, input job.Value) []byte {
	add := func(text string) {
		if text != "" {
			to = append(append(to, text...), 0)
		}
	}
	add(j.Key)
	add(wording.Reason(j.Reason))
	if len(j.Opts.GetScheduleId()) > 0 {
		add(j.Opts.GetSchedule())
	}
	if len(j.Opts.GetBatch()) > 0 {
		add(record.JobID(j.Opts.GetBatch()).String())
	}
	if u := j.Opts.GetUnique(); u != nil && !u.GetDerived() {
		add(u.GetKey())
	}
	for _, value := range j.Opts.GetHeaders() {
		add(value)
	}
	for name, value := range j.Opts.GetAttributes() {
		add(name + "=" + value)
	}
	if input.Blob == nil {
		start := input.Inline[:min(len(input.Inline), searchInputBytes)]
		to = append(append(to, start...), 0)
		if bytes.Contains(start, []byte(`\u`)) {
			add(wording.JSON(string(start)))
		}
	}
	known := func(ref record.TaskRef) {
		if last := v.Disk.LastError(ref, record.PrefixEnd(record.KeyAttempts(ref))); last != nil {
			add(last.GetType())
			add(refusal.Truncate(wording.Failure(last), errorPrefixBytes))
		}
	}
	if j.Failed {
		known(j.FailedAt)
		return to
	}
	for i := range j.Steps {
		if s := &j.Steps[i]; s.State == record.TaskRetry || (s.State == record.TaskStarted && s.Attempts > 1) {
			known(j.Ref(uint32(i)))
		}
	}
	return to
}

// GraphNames returns the names of a workflow and of its tasks, in the format of Known.Text.
func (v View) GraphNames(h record.GraphHash) (names string, err error) {
	defer record.Catch(&err)
	return graphNames(v.StoredGraph(h)), nil
}

func graphNames(g *dag.Graph) string {
	var b strings.Builder
	b.WriteString(g.Name + "\x00")
	for i := range g.Steps {
		b.WriteString(g.Steps[i].Task + "\x00")
	}
	return strings.ToLower(b.String())
}

// lower is like bytes.ToLower, but converts ASCII text in place.
func lower(text []byte) []byte {
	for i, c := range text {
		if c >= 0x80 {
			return bytes.ToLower(text)
		}
		if 'A' <= c && c <= 'Z' {
			text[i] = c + 'a' - 'A'
		}
	}
	return text
}
