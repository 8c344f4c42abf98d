package webhooks

import (
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// JobEnded creates a delivery for each endpoint that subscribes to the end of a job.
func JobEnded(t *txn.Tx, j *job.Job) {
	all := memoryOf(t.Env).ordered[j.Namespace]
	if len(all) == 0 {
		return
	}
	event := map[record.JobState]string{
		record.JobSuccess: EventJobSuccess, record.JobFailure: EventJobFailure, record.JobCanceled: EventJobCanceled,
	}[j.State]
	var body []byte
	for _, p := range all {
		if !p.wants(event, j.Plan.Graph.Name) {
			continue
		}
		if body == nil {
			data := eventData{
				Job: j.ID.String(), Namespace: j.Namespace, Workflow: j.Plan.Graph.Name, State: j.State.String(), Key: j.Key,
				Created: Stamp(t.Clock().Shown(j.CreatedMS)), Finished: Stamp(t.Clock().Shown(j.FinishedMS)),
				CancelReason: j.CancelReason(),
			}
			if j.State == record.JobFailure && j.Failed {
				data.Error = errorOf(j, j.FailedAt, failure(t, j.FailedAt))
			}
			body = eventBody(event, t.Wall, data)
		}
		deliver(t, p, event, j.ID, body)
	}
}

// failure returns the error with which the given task failed its job.
func failure(t *txn.Tx, at record.TaskRef) *fsmpb.Error {
	b := t.Get(record.KeyAttempt(at, job.StepErrorNumber))
	if tk := t.Task(t.Job(at.Job), at); b == nil && tk != nil {
		b = t.Get(record.KeyAttempt(at, tk.Tries))
	}
	if b == nil {
		return nil
	}
	return job.DecodeAttempt(b).Err
}

// TaskDead creates a delivery for each endpoint that subscribes to the death of a task. The job
// itself may continue.
func TaskDead(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	var body []byte
	for _, p := range memoryOf(t.Env).ordered[j.Namespace] {
		if !p.wants(EventTaskDead, j.Plan.Graph.Name) {
			continue
		}
		if body == nil {
			body = eventBody(EventTaskDead, t.Wall, eventData{
				Job: j.ID.String(), Namespace: j.Namespace, Workflow: j.Plan.Graph.Name, State: record.TaskDead.String(), Key: j.Key,
				Task: j.Plan.Steps[ref.Step].Step.Task, Attempts: tk.Attempts, Crashes: tk.Crashes, Error: errorOf(j, ref, e),
			})
		}
		deliver(t, p, EventTaskDead, j.ID, body)
	}
}

// eventData is the payload of an event. It omits the job's result to keep messages small; a
// receiver can fetch that by the job's ID.
type eventData struct {
	Job          string      `json:"job,omitempty"`
	Namespace    string      `json:"namespace"`
	Workflow     string      `json:"workflow,omitempty"`
	State        string      `json:"state,omitempty"`
	Key          string      `json:"key,omitempty"`
	Task         string      `json:"task,omitempty"`
	Attempts     uint32      `json:"attempts,omitempty"`
	Crashes      uint32      `json:"crashes,omitempty"`
	Created      string      `json:"created,omitempty"`
	Finished     string      `json:"finished,omitempty"`
	CancelReason string      `json:"cancel_reason,omitempty"`
	Error        *eventError `json:"error,omitempty"`
	Endpoint     string      `json:"endpoint,omitempty"`
}

type eventError struct {
	Type    string `json:"type"`
	Message string `json:"message"`
	Step    string `json:"step"`
	Shard   uint64 `json:"shard,omitempty"`
}

func errorOf(j *job.Job, at record.TaskRef, e *fsmpb.Error) *eventError {
	step := j.Plan.Graph.Step(dag.StepID(at.Step)).Name
	return &eventError{Type: e.GetType(), Message: e.GetMessage(), Step: step, Shard: at.Shard}
}

// eventBody returns the request body in the format of Standard Webhooks: type, timestamp and data.
func eventBody(event string, wallMS int64, data eventData) []byte {
	b, err := portable.Marshal(struct {
		Type      string    `json:"type"`
		Timestamp string    `json:"timestamp"`
		Data      eventData `json:"data"`
	}{event, Stamp(wallMS), data})
	record.Must(err)
	return b
}

// Stamp formats a time in Unix milliseconds as an RFC 3339 timestamp in UTC.
func Stamp(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }
