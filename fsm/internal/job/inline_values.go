package job

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Most jobs are one small task. Separate keys for the input and the result would be two of the ten
// keys that such a job writes, and each key has a fixed cost on every replica: in Pebble's
// memtable, in each flush and in each compaction. A job of one plain step therefore stores both
// values in its own record, which is written at those moments anyway.
//
// The price is that the input is rewritten at every state change of the task, so the sizes are
// limited (docs/decisions/state-store-writes.md). The limits also keep the values in the
// job cache below 5 MiB.

const (
	// MaxInlineInput is the largest input stored in a job's record, in bytes. It is written three
	// times: at submission, when the task is leased, and when the task ends.
	MaxInlineInput = 256
	// MaxInlineResult is the largest result stored in a job's record, in bytes. It is written once,
	// because a job that has succeeded does not change.
	MaxInlineResult = 1 << 10
)

// InlineValues holds the encoded input and result that are stored in a job's own record. A nil
// field means that the value, if it exists, is under record.KeyInput or record.KeyResult. That is
// the case for large values, blobs, jobs of several steps, and records of older releases.
//
// Read values through InputOf, ResultOf and Job.EachResult, which hide where they are stored.
type InlineValues struct{ Input, Result []byte }

func (c *InlineValues) size() int { return len(c.Input) + len(c.Result) }

func (c *InlineValues) encode(e *record.Encoder) {
	if c.size() > 0 { // optional: older job records end before it
		e.Bytes(c.Input)
		e.Bytes(c.Result)
	}
}

func (c *InlineValues) decode(d *record.Decoder) {
	if len(d.Rest) > 0 {
		c.Input, c.Result = d.Some(), d.Some()
	}
}

// InputOf reads the input of the job.
func (c *InlineValues) InputOf(r Reader, id record.JobID) Value {
	if c.Input != nil {
		return DecodeValue(c.Input)
	}
	return DecodeValue(r.MustGet(record.KeyInput(id)))
}

// ResultOf returns the encoded TaskResult of a task, or nil if it has none.
func (c *InlineValues) ResultOf(r Reader, ref record.TaskRef) []byte {
	if c.Result != nil && ref.Step == 0 && ref.Shard == 0 {
		return c.Result
	}
	return r.Get(record.KeyResult(ref))
}

// EachResult calls f for the results of a job whose keys are in [low, high), in order, until f
// returns false.
func (j *Job) EachResult(d Committed, low, high []byte, f func(key, record []byte) bool) {
	if j.Result == nil {
		d.Scan(low, high, f)
		return
	}
	if key := record.KeyResult(j.Ref(0)); bytes.Compare(low, key) <= 0 && bytes.Compare(key, high) < 0 {
		f(key, j.Result)
	}
}

// IsSingleTask reports whether a graph is one plain step.
func IsSingleTask(g *dag.Graph) bool { return g.Len() == 1 && g.Step(0).Kind == dag.StepTask }

// CanInline reports whether v can be stored in the job's record, given a size limit of max bytes.
func (j *Job) CanInline(v Value, max int) bool {
	return v.Blob == nil && len(v.Inline) <= max && IsSingleTask(j.Plan.Graph)
}
