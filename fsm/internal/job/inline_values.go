package job

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// Most jobs are one small task. The naive way, its input and its result under keys of their own as those of
// all other jobs, made two of the ten keys that such a job costs, and a key costs more than its bytes: a place in Pebble's
// memtable, in every flush and in every merge, on each replica. So a job of one plain step carries them in its
// own record, which is written anyway when they come.
//
// The price: the record is written again with every turn of the task, and the input with it. Hence the bounds
// (docs/decisions/0038-what-the-state-writes.md). They bound the machine's cache of jobs, too: 5 MiB more at most.

const (
	// MaxInlineInput is the largest input that a job carries, in bytes. It is written three times: when the job comes, when
	// its task is leased, and when that ends.
	MaxInlineInput = 256
	// MaxInlineResult is the largest result. It is written once: what has succeeded changes no more.
	MaxInlineResult = 1 << 10
)

// InlineValues is what lies in a job's own record: the records of its input and of its result, as they would be
// under KeyInput and KeyResult. Nil: it is there, if at all. So is what is large or a blob, what belongs to
// a job of several steps, and what was written before there was this.
//
// Nobody else knows where a value lies.
type InlineValues struct{ Input, Result []byte }

func (c *InlineValues) size() int { return len(c.Input) + len(c.Result) }

func (c *InlineValues) encode(e *record.Encoder) {
	if c.size() > 0 { // later than the rest of a job
		e.Bytes(c.Input)
		e.Bytes(c.Result)
	}
}

func (c *InlineValues) decode(d *record.Decoder) {
	if len(d.B) > 0 {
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

// ResultOf reads the record of a task's result; nil: it has none.
func (c *InlineValues) ResultOf(r Reader, ref record.TaskRef) []byte {
	if c.Result != nil && ref.Step == 0 && ref.Shard == 0 {
		return c.Result
	}
	return r.Get(record.KeyResult(ref))
}

// EachResult calls f for the results of a job whose keys are in [low, high), in order, until f returns false.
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

// CanInline reports whether a job carries such a value of at most max bytes.
func (j *Job) CanInline(v Value, max int) bool {
	return v.Blob == nil && len(v.Inline) <= max && IsSingleTask(j.Plan.Graph)
}
