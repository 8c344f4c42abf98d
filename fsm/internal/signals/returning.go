package signals

import "github.com/fanfold/fanfold/fsm/internal/job"

// Returns reports whether StepCleared would put a signal back for step i of a job.
func Returns(r job.Reader, j *job.Job, i uint32) bool {
	if b := r.Get(keyReceipt(j.Ref(i))); b != nil {
		return !decodeReceipt(b).returned
	}
	b := j.ResultOf(r, j.Ref(i)) // a signal from before VersionSignalBuffers has no receipt
	return b != nil && !isTimeout(job.DecodeResult(b).Value.Inline)
}
