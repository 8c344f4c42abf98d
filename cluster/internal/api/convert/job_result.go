package convert

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// JobResult returns the outcome of a finished job, including its result if that fits inline.
func JobResult(v *fsm.View, j *fsm.JobView) (*apiv1.JobResult, error) {
	res := &apiv1.JobResult{Id: j.ID.String(), State: j.State.String(), Error: jobError(j), Undo: undoStatus(j)}
	if j.State == fsm.JobSuccess {
		doc, large, err := resultBytes(v, j.ID)
		if err != nil {
			return nil, err
		}
		res.Result, res.Large = doc, large
		return res, nil
	}
	tasks, err := v.NotCompensated(j.ID)
	res.NotCompensated = len(tasks) > 0
	return res, err
}

// jobError returns the error of a job, or the reason why it was canceled.
func jobError(j *fsm.JobView) *apiv1.TaskError {
	if j.Error == nil && j.State == fsm.JobCanceled {
		return &apiv1.TaskError{Type: "canceled", Message: wording.Reason(j.CancelReason)}
	}
	return taskError(j.Error)
}

// resultBytes renders a result up to the inline limit.
func resultBytes(v *fsm.View, id fsm.JobID) (doc []byte, large bool, err error) {
	w := &limitedBuffer{max: InlineMax}
	err = v.JobResult(w, id)
	if errors.Is(err, errBufferFull) {
		return nil, true, nil
	}
	return w.buf, false, err
}

// limitedBuffer fails writes beyond max bytes. It does not embed bytes.Buffer, because io.Copy
// would use its ReadFrom and bypass Write.
type limitedBuffer struct {
	buf []byte
	max int
}

var errBufferFull = errors.New("cluster: value over the inline limit")

func (c *limitedBuffer) Write(p []byte) (int, error) {
	if len(c.buf)+len(p) > c.max {
		return 0, errBufferFull
	}
	c.buf = append(c.buf, p...)
	return len(p), nil
}

// PurgedResult returns the result of an awaited job that was purged before it could be read; a
// queue's retention may be as short as a millisecond. The completion event usually includes the
// result. If it does not, the client is told that the result was purged, not that the job never
// existed.
func PurgedResult(f fsm.Finished) (*apiv1.JobResult, error) {
	res := &apiv1.JobResult{Id: f.Job.String(), State: f.State.String()}
	if f.State != fsm.JobSuccess {
		res.Error = &apiv1.TaskError{
			Type: "purged", Message: "the job was purged before its error could be read: increase its queue's retention",
		}
		return res, nil
	}
	doc, ok := f.Result()
	if !ok {
		return nil, Refuse(fsm.CodeNotFound,
			"job "+res.Id+" succeeded, but was purged before its result could be read: increase its queue's retention")
	}
	res.Result = doc
	return res, nil
}

// PurgedJob is PurgedResult in the form of a GetJob response.
func PurgedJob(f fsm.Finished, withResult bool) (*apiv1.GetJobResponse, error) {
	end, err := PurgedResult(f)
	if err != nil {
		return nil, err
	}
	res := &apiv1.GetJobResponse{Job: &apiv1.JobStatus{Id: end.Id, Namespace: f.Namespace, State: end.State, Error: end.Error}}
	if withResult {
		res.Result = end
	}
	return res, nil
}

// ParseDeadFilter validates a filter on the dead-letter queue.
func ParseDeadFilter(f *apiv1.DeadFilter) (*fsmpb.DeadFilter, error) {
	out := &fsmpb.DeadFilter{
		Workflow: f.GetWorkflow(), Queue: f.GetQueue(), ErrorType: f.GetErrorType(), SinceMs: f.GetSinceMs(),
		UntilMs: f.GetUntilMs(),
	}
	var err error
	if out.Fingerprint, err = jobindex.ParseFingerprint(f.GetFingerprint()); err != nil {
		return nil, err
	}
	return out, cmp.Or(CheckTimestamp("since_ms", f.GetSinceMs()), CheckTimestamp("until_ms", f.GetUntilMs()))
}

// Fingerprint formats the fingerprint of an error group.
func Fingerprint(n uint64) string { return fmt.Sprintf("%016x", n) }

// DeadJob converts a job in the dead-letter queue.
func DeadJob(d *fsm.DeadView) *apiv1.DeadJob {
	return &apiv1.DeadJob{Id: d.ID.String(), FinishedMs: d.FinishedMS, Workflow: d.Workflow, Step: d.Step, Queue: d.Queue,
		ErrorType: d.ErrorType, Message: wording.Message(d.ErrorType, Truncate(d.Message, len(d.Message))), Fingerprint: Fingerprint(d.Fingerprint)}
}

// ErrorMessages converts the distinct messages of an error group.
func ErrorMessages(errorType string, m *fsm.ErrorMessages) (all []*apiv1.ErrorMessage) {
	for text, count := range m.All() {
		all = append(all, &apiv1.ErrorMessage{Text: ValidUTF8(wording.Message(errorType, text)), Count: count})
	}
	return all
}
