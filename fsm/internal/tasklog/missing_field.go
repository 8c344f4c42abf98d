package tasklog

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// When a condition tests a field that a task's result lacks, the cluster adds a warning to the log
// of the attempt that returned the result. The attempt has ended, so its warnings are its last
// lines.

const (
	warningPrefix = "fanfold: the result of step "
	levelWarn     = 4
)

// FieldMissing logs that the result of step i lacks a field. Every step of a branch evaluates its
// condition, so it skips a warning that the log already has.
func FieldMissing(t *txn.Tx, j *job.Job, i uint32, field string) {
	c := logChunk{ref: j.Ref(i), attempt: 1}
	if b := j.ResultOf(t, c.ref); b != nil {
		r := job.DecodeResult(b)
		c.fence, c.attempt = r.Fence, max(r.By.Number, 1)
	}
	text := portable.Sprintf("%s%s lacks the field %q, which a condition tests and its Go type always writes. It counts as zero: was it renamed?",
		warningPrefix, j.Plan.Steps[i].Step.Name, field)
	logged := warningsOf(t, c.ref, c.fence)
	t.Spend(txn.KeyCost * (3 + len(logged)))
	if !slices.Contains(logged, text) {
		c.lines = []*fsmpb.LogLine{{TimeMs: t.Wall, Level: levelWarn, Text: text}}
		addChunk(t, j, c, 0)
	}
}

// Warning returns what the cluster has logged about the result of an attempt, or "".
func (v View) Warning(ref record.TaskRef, fence record.Fence) (text string, err error) {
	defer record.Catch(&err)
	return strings.Join(warningsOf(v.Disk, ref, fence), " "), nil
}

// warningsOf returns the warnings at the end of a task's log that belong to an attempt.
func warningsOf(r job.Reader, ref record.TaskRef, fence record.Fence) (all []string) {
	head := r.Get(record.KeyTaskLog(ref))
	if head == nil {
		return nil
	}
	for _, info := range slices.Backward(decodeTaskLog(head).chunks) {
		c := decodeLogChunk(bytes.Clone(r.MustGet(record.KeyLogChunk(ref.Job, info.n))))
		if c.fence != fence || !strings.HasPrefix(c.lines[0].Text, warningPrefix) {
			break
		}
		all = append(all, c.lines[0].Text)
	}
	return all
}
