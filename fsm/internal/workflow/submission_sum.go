package workflow

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// From VersionRepeats on, a submission repeats an earlier one with the same ID or key if workflow
// name and input are equal. The rest of the graph may differ, because a deploy changes timeouts,
// retry policies and steps between a submission and its repetition.

// WorkflowSum returns a hash of a submission's workflow name and input.
func WorkflowSum(workflow string, input *fsmpb.Value) [16]byte {
	e := record.NewEncoder(80 + len(workflow) + len(input.GetInline()))
	// Older sums start with the graph's hash. No graph has the zero hash, so the two kinds never
	// collide.
	e.Raw(make([]byte, len(record.GraphHash{})))
	e.Str(workflow)
	return SumWithInput(e, input)
}

// SumWithInput returns a hash of e followed by an input. A blob is represented by its size and
// SHA-256.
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

// inputSum returns the hash of a job's input. A job that continues as new keeps that of its first
// input, to recognize a repeated submission.
func inputSum(t *txn.Tx, j *job.Job) [16]byte {
	v := j.InputOf(t, j.ID)
	if v.Blob != nil {
		return WorkflowSum("", &fsmpb.Value{Blob: &fsmpb.Blob{Size: v.Blob.Size, Sha256: v.Blob.Sum[:]}})
	}
	return WorkflowSum("", &fsmpb.Value{Inline: v.Inline})
}
