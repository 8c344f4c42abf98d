package statusview

import (
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A queue's purge and a batch's cancellation have no filter that PreviewBulk could take. So their
// previews list the jobs, and name them.

// purgePageSize is below the API's maximum, because a listed job carries all of its steps.
const purgePageSize = 250

// Lister has the calls that those previews need.
type Lister struct {
	Jobs      func(*apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error)
	Queues    func(*apiv1.ListQueuesRequest) (*apiv1.ListQueuesResponse, error)
	BatchJobs func(*apiv1.ListBatchJobsRequest) (*apiv1.ListBatchJobsResponse, error)
	Preview   PreviewCall
}

// PreviewBatch previews the cancellation of a batch. After an error, the preview covers the jobs
// that were listed, and says that it is incomplete.
func (l Lister) PreviewBatch(namespace, batch string) (*Preview, error) {
	var ids []string
	q := &apiv1.ListBatchJobsRequest{Namespace: namespace, Id: batch, State: "RUNNING", PageSize: previewChunk}
	for {
		page, err := l.BatchJobs(q)
		for _, job := range page.GetJobs() {
			ids = append(ids, job.GetId())
		}
		if q.PageToken = page.GetNextPageToken(); q.PageToken == "" {
			return l.cancellation(namespace, ids, err), err
		}
	}
}

// PreviewPurge is like PreviewBatch, for the purge of a queue. It applies the rules of
// fsm/internal/queues to the listed jobs.
func (l Lister) PreviewPurge(namespace, queue string) (*Preview, error) {
	var ids []string
	var counts Preview                        // also from a node that cannot preview
	elsewhere := map[string]map[string]bool{} // by workflow
	err := l.eachQueued(namespace, queue, "", func(job *apiv1.JobStatus) (err error) {
		queued, idle := queuedSteps(job)
		if !idle {
			return nil
		}
		workflow := job.GetWorkflow()
		if queued > 1 && elsewhere[workflow] == nil {
			if elsewhere[workflow], err = l.queuedElsewhere(namespace, queue, workflow); err != nil {
				return err
			}
		}
		if !elsewhere[workflow][job.GetId()] {
			counts.addJobs(&apiv1.BulkCount{Workflow: workflow, Jobs: 1, Example: job.GetId()})
			ids = append(ids, job.GetId())
		}
		return nil
	})
	p := l.cancellation(namespace, ids, err)
	p.Jobs = counts.Jobs
	p.Workflows = counts.Workflows
	return p, err
}

func (l Lister) cancellation(namespace string, ids []string, listErr error) *Preview {
	p, _ := PreviewJobs(l.Preview, namespace, "CANCEL", ids...) // an error sets Unknown
	p.Unknown = p.Unknown || listErr != nil
	return p
}

// queuedSteps returns how many steps of a job wait for a worker. idle is false if a purge skips the
// job, because it is a compensation, or runs a task, or waits for a child job, a delay or a retry.
func queuedSteps(job *apiv1.JobStatus) (queued int, idle bool) {
	for _, s := range job.GetSteps() {
		step := dag.Step{Kind: dag.StepKind(s.GetKind())}
		switch state := s.GetState(); {
		case state == "RETRY", state == "SCHEDULED", state == "WAITING" && step.Child(),
			state == "STARTED" && step.Single():
			return 0, false
		case state != "PENDING" && state != "STARTED":
		case s.GetStarted() > 0 || s.GetRetrying() > 0:
			return 0, false
		default:
			queued++
		}
	}
	return queued, job.GetUndoOf() == ""
}

// queuedElsewhere returns the IDs of a workflow's jobs that wait in another queue.
func (l Lister) queuedElsewhere(namespace, queue, workflow string) (map[string]bool, error) {
	answer, err := l.Queues(&apiv1.ListQueuesRequest{Namespace: namespace})
	if err != nil {
		return nil, err
	}
	ids := map[string]bool{}
	for _, q := range answer.GetQueues() {
		if q.GetName() == queue {
			continue
		}
		err := l.eachQueued(namespace, q.GetName(), workflow, func(job *apiv1.JobStatus) error {
			ids[job.GetId()] = true
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// eachQueued calls visit once for each job of a workflow ("" for any) that has a task waiting in a
// queue, and none running or backing off there.
func (l Lister) eachQueued(namespace, queue, workflow string, visit func(*apiv1.JobStatus) error) error {
	// One pass over the running jobs, because a rate limit moves jobs between PENDING and
	// THROTTLED.
	request := &apiv1.ListJobsRequest{
		Namespace: namespace, Queue: queue, Workflow: workflow, State: "RUNNING",
		PageSize: purgePageSize, AllowPartial: true,
	}
	for {
		answer, err := l.Jobs(request)
		if err != nil {
			return err
		}
		for _, job := range answer.GetJobs() {
			activity := job.GetActivity()
			waits := activity.GetState() == "PENDING" || activity.GetState() == "THROTTLED"
			if !waits || activity.GetQueue() != queue {
				continue
			}
			if err := visit(job); err != nil {
				return err
			}
		}
		if request.PageToken = answer.GetNextPageToken(); request.PageToken == "" {
			return nil
		}
	}
}
