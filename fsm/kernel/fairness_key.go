package kernel

import (
	"crypto/sha256"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// partitionInputMax limits the input that is read for a signal's subject, and before
// VersionQueueRules for a task's partition. A larger input yields "".
const partitionInputMax = 1 << 20

// partitionOf returns the partition of a task that becomes runnable: its job's, or the one that a
// plain step reads from its input.
func (t *Tx) partitionOf(j *Job, ref record.TaskRef) *partition {
	sp := &j.Plan.Steps[ref.Step]
	name := j.Opts.Partition
	if sp.Plain() && sp.Opts.PartitionBy != "" {
		// An encrypted input yields nothing, so its submitter sets the job's partition.
		if read := t.partitionBy(j, ref, sp); read != "" || !t.Since(VersionQueueRules) {
			name = read
		}
	}
	return t.M.partition(t.M.Names.Queues[sp.Queue], name)
}

// partitionKey is a place in a value that steps have as their input.
type partitionKey struct {
	op      dag.Op
	step    dag.StepID
	pointer string
}

// partitionBy reads a task's fairness key from its input. The steps of a job often share it.
func (t *Tx) partitionBy(j *Job, ref record.TaskRef, sp *StepPlan) (name string) {
	e := &sp.Step.Input
	whole := len(j.Steps) > 1 && (e.Op == dag.OpInput || e.Op == dag.OpStep)
	most := partitionInputMax
	if t.Since(VersionQueueRules) {
		most, whole = BlobMax, whole && !j.alters // a step may have an input of its own
	}
	key := partitionKey{e.Op, e.StepID(), sp.Opts.PartitionBy}
	if whole {
		if name, ok := t.known(j).partitions[key]; ok {
			return name
		}
	}
	name, read := scalarOf(j.source(t.M, t), ref, sp.Opts.PartitionBy, most)
	t.M.Did.scanned(read)
	t.Spend(KeyCost + read/pickPerCost)
	if whole {
		t.known(j).partitions[key] = name
	}
	return name
}

// ScalarOfInput reads a scalar from the input of a step, as partitionBy does: "" where none is.
func (t *Tx) ScalarOfInput(j *Job, i uint32, pointer string) string {
	t.flushGroups(j)
	text, read := scalarOf(j.source(t.M, t), j.Ref(i), pointer, partitionInputMax)
	t.Spend(KeyCost + read/pickPerCost)
	return text
}

func scalarOf(s source, ref record.TaskRef, pointer string, most int) (text string, read int) {
	w := &limited{max: most}
	if s.writeTaskInput(w, ref, nil) == nil {
		text = dag.PartitionOf(w.buf, pointer)
	}
	return text, len(w.buf)
}

// ScalarOfInput recomputes Tx.ScalarOfInput.
func (c *Checker) ScalarOfInput(j *Job, i uint32, pointer string) string {
	text, _ := scalarOf(source{carried: j.carried, r: c.M.Disk, id: j.ID, graph: j.Plan.Graph}, j.Ref(i), pointer, partitionInputMax)
	return text
}

// AdmitPartition rejects a submission with an invalid fairness key or priority, or one that needs a
// fairness key when there are too many.
func (t *Tx) AdmitPartition(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *Refusal {
	known := len(t.M.parts) + t.M.Expiries.Len()
	switch {
	case !ValidPartition(o.Partition):
		return Refuse(CodeInvalid, "a partition is at most 255 bytes without control characters")
	case o.Priority > dag.MaxPriority:
		return Refuse(CodeInvalid, "a priority in a job's options is from 1 (first) to %d (last)", dag.MaxPriority)
	case known >= PartitionsMax && (o.Partition != "" || t.partitions(c)):
		return Refuse(CodeOverloaded, t.StoredText(
			"%d partitions have waiting or running tasks or are counted by limits, and the limit is %d: try again later, or use a coarser key",
			"%d partitions have tasks that wait or run, or are counted by limits, and at most %d can: try again later, or partition by something coarser"), known, PartitionsMax)
	}
	return nil
}

// partitions reports whether tasks of a submission name their partitions themselves.
func (t *Tx) partitions(c *fsmpb.SubmitJob) bool {
	sum := sha256.Sum256(c.Graph)
	g, err := t.Graph(record.GraphHash(sum[:16]), c.Graph)
	return err == nil && slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Options.PartitionBy != "" })
}
