package workflow

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// From VersionRepeats on, a submission repeats an earlier one with the same ID or key if workflow
// name and input are equal. The rest of the graph may differ, because a deploy changes timeouts,
// retry policies and steps between a submission and its repetition.

// WorkflowSum identifies a submission by its workflow's name and its input.
func WorkflowSum(workflow string, input *fsmpb.Value) [16]byte {
	e := record.NewEncoder(80 + len(workflow) + len(input.GetInline()))
	e.Raw(make([]byte, len(record.GraphHash{}))) // no graph has this hash, so old sums differ
	e.Str(workflow)
	return SumWithInput(e, input)
}

func SumWithInput(e record.Encoder, input *fsmpb.Value) (sum [16]byte) {
	if b := input.GetBlob(); b != nil {
		e.Byte(1)
		e.Uint(b.Size)
		e.Bytes(b.Sha256)
	} else {
		e.Byte(0)
		e.Raw(input.GetInline())
	}
	whole := sha256.Sum256(e)
	copy(sum[:], whole[:])
	return sum
}

// inputSum is what a job keeps of its first input when it continues as new.
func inputSum(t *txn.Tx, j *job.Job) [16]byte {
	v := j.InputOf(t, j.ID)
	if v.Blob != nil {
		return WorkflowSum("", &fsmpb.Value{Blob: &fsmpb.Blob{Size: v.Blob.Size, Sha256: v.Blob.Sum[:]}})
	}
	return WorkflowSum("", &fsmpb.Value{Inline: v.Inline})
}
