package api

import (
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// purgedEnd is the end of a job that somebody has waited for, and that was purged before it was read: a queue may keep its jobs for a
// millisecond. The news of the end has the result as a rule; what it has not is said to be lost, and not that there was no such job.
func purgedEnd(f fsm.Finished) (*apiv1.JobResult, error) {
	res := &apiv1.JobResult{Id: f.Job.String(), State: f.State.String()}
	if f.State != fsm.JobSuccess {
		res.Error = &apiv1.TaskError{Type: "purged", Message: "the job was purged before its error could be read: increase its queue's retention"}
		return res, nil
	}
	doc, ok := f.Result()
	if !ok {
		return nil, refuse(fsm.CodeNotFound, "job "+res.Id+" succeeded, but was purged before its result could be read: increase its queue's retention")
	}
	res.Result = doc
	return res, nil
}

// purgedJob is the same as the answer to GetJob.
func purgedJob(f fsm.Finished, withResult bool) (*apiv1.GetJobResponse, error) {
	end, err := purgedEnd(f)
	if err != nil {
		return nil, err
	}
	res := &apiv1.GetJobResponse{Job: &apiv1.JobStatus{Id: end.Id, Namespace: f.Namespace, State: end.State, Error: end.Error}}
	if withResult {
		res.Result = end
	}
	return res, nil
}
