package submit

import (
	"crypto/sha256"
	"slices"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// AdmitPartition rejects a submission with an invalid fairness key or priority. It also rejects one
// that uses fairness keys while the cluster already tracks dispatch.MaxPartitions of them.
func AdmitPartition(t *txn.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *refusal.Refusal {
	known := t.Env.TrackedPartitions()
	switch {
	case !refusal.ValidPartition(o.Partition):
		return refusal.New(refusal.CodeInvalid, "a partition is at most 255 bytes without control characters")
	case o.Priority > dag.MaxPriority:
		return refusal.New(refusal.CodeInvalid, "a priority in a job's options is from 1 (first) to %d (last)", dag.MaxPriority)
	case known >= dispatch.MaxPartitions && (o.Partition != "" || usesPartitionBy(t, c)):
		return refusal.New(refusal.CodeOverloaded, t.StoredText(
			"%d partitions have waiting or running tasks or are counted by limits, and the limit is %d: try again later, or use a coarser key",
			"%d partitions have tasks that wait or run, or are counted by limits, and at most %d can: try again later, or partition by something coarser"),
			known, dispatch.MaxPartitions)
	}
	return nil
}

// usesPartitionBy reports whether any step of a submission reads its fairness key from its input.
func usesPartitionBy(t *txn.Tx, c *fsmpb.SubmitJob) bool {
	sum := sha256.Sum256(c.Graph)
	g, err := t.Graph(record.GraphHash(sum[:16]), c.Graph)
	return err == nil && slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Options.PartitionBy != "" })
}

// CheckTimes rejects a submission whose start delay, start deadline or timeout is out of range or
// contradicts another option.
func CheckTimes(t *txn.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions) *refusal.Refusal {
	delayMS := workflow.StartDelayMS(t, o)
	switch {
	case o.StartByMs < 0 || o.StartWithinMs < 0 || o.TimeoutMs < 0 || o.StartWithinMs > dag.MaxDurationMS || o.TimeoutMs > dag.MaxDurationMS:
		return refusal.New(refusal.CodeInvalid, "start_by, start_within and timeout are times from 0 to %d ms", int64(dag.MaxDurationMS))
	case delayMS < 0 || delayMS > dag.MaxDurationMS:
		return refusal.New(refusal.CodeInvalid, "start_in is a time from 0 to %d ms", int64(dag.MaxDurationMS))
	case delayMS > 0 && o.Unique.GetMode() == fsmpb.Unique_DEBOUNCE:
		return refusal.New(refusal.CodeInvalid, "debounce decides when the job starts: leave the start time out")
	case o.StartByMs > 0 && o.StartWithinMs > 0:
		return refusal.New(refusal.CodeInvalid, "start_by and start_within are both given: leave one out")
	case o.StartByMs > 0 && o.StartByMs <= max(t.Wall+delayMS, c.NotBeforeMs):
		r := refusal.New(refusal.CodeInvalid, t.StoredText(
			"the job must start by %s, which is in the past or before its start time: give a later deadline",
			"the job must start by %s, which is over (or before its start time): give a later time, or drop the job"),
			time.UnixMilli(o.StartByMs).UTC().Format(time.RFC3339))
		return r.WithSubcode(subcode.StartDeadline)
	}
	return nil
}

// CheckTaskTypes rejects a graph if one of its tasks is in use with other input or output types.
func CheckTaskTypes(t *txn.Tx, g *dag.Graph, namespace string) (r *refusal.Refusal) {
	job.EachKind(g, func(name, types string) {
		if r == nil {
			r = t.Env.CheckTypes(namespace, name, types)
		}
	})
	return r
}
