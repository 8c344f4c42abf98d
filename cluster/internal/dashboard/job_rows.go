package dashboard

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// rowDetailsTimeout limits the reads that a list makes for single rows, because fifty jobs may have
// fifty large graphs. Later rows omit what is still unknown.
const rowDetailsTimeout = time.Second

// jobRow is a job in a list. Its queue and attempt are those of the task that explains its state:
// the one that is active, or the one that has failed it.
type jobRow struct {
	*apiv1.JobStatus
	TaskQueue  string // "" if unknown
	Attempt    uint32 // 0 if unknown, or if there is no such task
	LastError  string
	FailedStep string // "" if the job is a single task
}

func (d *dashboard) jobRows(ctx context.Context, jobs []*apiv1.JobStatus) []jobRow {
	ctx, cancel := context.WithTimeout(ctx, rowDetailsTimeout)
	defer cancel()
	rows := make([]jobRow, len(jobs))
	for i, j := range jobs {
		row := jobRow{JobStatus: j, TaskQueue: j.GetQueue(), LastError: statusview.LastError(j)}
		switch steps := j.GetSteps(); {
		case j.GetError().GetStep() != "":
			d.describeFailure(ctx, &row)
		case j.GetActivity() != nil:
			row.Attempt = d.activeAttempt(ctx, j)
		case len(steps) == 1:
			row.Attempt = steps[0].GetAttempts()
		}
		rows[i] = row
	}
	return rows
}

// activeAttempt returns the attempt that runs or runs next. For a map that backs off, it is that of
// the first such item.
func (d *dashboard) activeAttempt(ctx context.Context, j *apiv1.JobStatus) uint32 {
	activity := j.GetActivity()
	if activity.GetAttempt() > 0 || activity.GetState() != "RETRY" || ctx.Err() != nil {
		return activity.GetAttempt()
	}
	res, err := call(ctx, d.api.ListTasks, &apiv1.ListTasksRequest{
		Id: j.GetId(), Namespace: j.GetNamespace(), Step: activity.GetStep(), State: "RETRY",
		PageSize: 1, Consistency: stale,
	})
	if err != nil || len(res.GetTasks()) == 0 {
		return 0
	}
	return res.GetTasks()[0].GetAttempts() + 1
}

// describeFailure fills in the task that has failed a job. The job's status has only the queue of
// its first task, and no attempts for the items of a map.
func (d *dashboard) describeFailure(ctx context.Context, row *jobRow) {
	failure := row.GetError()
	steps := row.GetSteps()
	at := slices.IndexFunc(steps, func(s *apiv1.StepStatus) bool { return s.GetName() == failure.GetStep() })
	if at < 0 {
		return
	}
	step := steps[at]
	if len(steps) > 1 {
		row.FailedStep = step.GetName()
		row.TaskQueue = d.queueOf(ctx, row.JobStatus, step.GetName())
	}
	switch step.GetKind() {
	case "task":
		row.Attempt = step.GetAttempts()
		if step.GetFunction() {
			row.Attempt = d.lastAttempt(ctx, row.JobStatus, failure)
		}
	case "map", "fold":
		row.FailedStep = step.GetName() + "[" + statusview.ShardName(failure.GetShard()) + "]"
		row.Attempt = d.lastAttempt(ctx, row.JobStatus, failure)
	}
}

// queueOf returns the queue of a step, or "" if that is unknown or the step runs no task.
func (d *dashboard) queueOf(ctx context.Context, j *apiv1.JobStatus, step string) string {
	if ctx.Err() != nil {
		return ""
	}
	graph, err := d.graphOf(ctx, j)
	if err != nil {
		return ""
	}
	for i := range graph.Steps {
		if s := &graph.Steps[i]; s.Name == step && !s.Waits() {
			return cmp.Or(s.Options.Queue, dag.DefaultQueue)
		}
	}
	return ""
}

// lastAttempt returns the number of a failed task's last attempt, or 0 if it is unknown.
func (d *dashboard) lastAttempt(ctx context.Context, j *apiv1.JobStatus, failure *apiv1.TaskError) uint32 {
	if ctx.Err() != nil {
		return 0
	}
	res, err := call(ctx, d.api.ListAttempts, &apiv1.ListAttemptsRequest{
		Id: j.GetId(), Namespace: j.GetNamespace(), Step: failure.GetStep(), Shard: new(failure.GetShard()),
		PageSize: listPageSize, Consistency: stale,
	})
	attempts := res.GetAttempts()
	if err != nil || len(attempts) == 0 || res.GetNextPageToken() != "" {
		return 0
	}
	return failingAttempt(attempts).GetNumber()
}

// failingAttempt returns the last of a task's attempts, unless that has only passed on an error.
// When a step of a durable function has used up its attempts, the function runs once more, as
// attempt 1, to receive the error.
func failingAttempt(attempts []*apiv1.Attempt) *apiv1.Attempt {
	last := attempts[len(attempts)-1]
	if len(attempts) == 1 || last.GetNumber() > 1 {
		return last
	}
	previous := attempts[len(attempts)-2]
	cause := previous.GetErrorMessage()
	if previous.GetRound() == last.GetRound() && cause != "" && strings.Contains(last.GetErrorMessage(), cause) {
		return previous
	}
	return last
}
