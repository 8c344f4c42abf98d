package api

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// waitMax limits the wait of one call. The client then calls again.
const waitMax = time.Minute

var _ = declare("GetJob", policy{roles: authz.Read, scope: authz.Namespace})

// GetJob reads a job. With wait_ms, it blocks until the job has finished or the wait is over.
func (s *server) GetJob(ctx context.Context, req *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	if isStale(req.GetConsistency()) {
		return serveRead(ctx, s, req, true, apiv1connect.FanfoldClient.GetJob, s.jobReader(ctx))
	}
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.GetJob, s.getJob)
}

func (s *server) getJob(ctx context.Context, eng *engine.Engine, q *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	id, err := convert.ParseJobID(q.GetId())
	if err != nil {
		return nil, err
	}
	wait := min(time.Duration(max(0, q.GetWaitMs()))*time.Millisecond, waitMax)
	var waiter *engine.Waiter
	if wait > 0 {
		waiter = eng.Await()
		defer waiter.Close()
		if err := waiter.Add(ctx, id); err != nil {
			return nil, err
		}
	}
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, err
	}
	res, err := s.jobWithProgress(ctx, eng, q)
	if err != nil || wait == 0 || ended(res) {
		return res, err
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	var heard []fsm.Finished
	select {
	case <-waiter.Ready(): // the job finished during this call, so no new read index is needed
		if heard, err = waiter.Take(); err != nil {
			return nil, err
		}
	case <-timer.C:
		if _, err := eng.ReadIndex(ctx); err != nil {
			return nil, err
		}
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	res, err = s.jobWithProgress(ctx, eng, q)
	if len(heard) > 0 && errors.Is(err, fsm.ErrNotFound) {
		return convert.PurgedJob(heard[0], q.GetWithResult())
	}
	return res, err
}

// jobWithProgress reads a job from this node's state, and adds the progress that workers have
// reported to the leader.
func (s *server) jobWithProgress(ctx context.Context, eng *engine.Engine, q *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	res, err := withView(ctx, s, q, s.jobReader(ctx))
	if err != nil {
		return nil, err
	}
	return res, addStepProgress(ctx, eng, res.GetJob().GetSteps())
}

func ended(res *apiv1.GetJobResponse) bool {
	state, _ := fsm.ParseJobState(res.GetJob().GetState())
	return state.Ended()
}

// jobReader returns readJob for one call.
func (s *server) jobReader(ctx context.Context) func(*fsm.View, *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	return func(v *fsm.View, q *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) { return s.readJob(ctx, v, q) }
}

func (s *server) readJob(ctx context.Context, v *fsm.View, q *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	id, err := convert.ParseJobID(q.GetId())
	if err != nil {
		return nil, err
	}
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	j, err := jobView(v, id, ns)
	if err != nil {
		return nil, err
	}
	res := &apiv1.GetJobResponse{Job: convert.JobStatus(j), Index: v.Index()}
	if q.GetWaitMs() == 0 { // a caller that waits wants the result, and should not pay for this
		if err := convert.AddActivity(res.GetJob(), v, id, "", ""); err != nil {
			return nil, err
		}
		if err := convert.AddWarnings(res.GetJob(), v, id); err != nil {
			return nil, err
		}
	}
	if q.GetWithResult() && j.State.Ended() {
		turn := s.cfg.Memory.NewTurn()
		defer turn.End()
		res.Result, err = resourcelimit.ReadInTurn(ctx, &turn, func() (*apiv1.JobResult, int, error) {
			result, err := convert.JobResult(v, j)
			return result, len(result.GetResult()), err
		})
	}
	return res, err
}

var _ jobdetail.Reader = (*server)(nil)

// TraceJob serves the dashboard. It needs the permissions of GetJob.
func (s *server) TraceJob(ctx context.Context, namespace, id string) (*jobdetail.Trace, error) {
	q := &apiv1.GetJobRequest{Id: id, Namespace: namespace}
	if err := s.authorize(ctx, q); err != nil {
		return nil, s.fail(err)
	}
	trace, err := withView(ctx, s, q, func(v *fsm.View, q *apiv1.GetJobRequest) (*jobdetail.Trace, error) {
		return s.traceJob(ctx, v, q)
	})
	return trace, s.fail(err)
}

func (s *server) traceJob(ctx context.Context, v *fsm.View, q *apiv1.GetJobRequest) (*jobdetail.Trace, error) {
	res, err := s.readJob(ctx, v, q)
	if err != nil {
		return nil, err
	}
	id, _ := convert.ParseJobID(q.GetId()) // readJob has validated it
	steps, err := v.Trace(id)
	if err != nil {
		return nil, err
	}
	trace := &jobdetail.Trace{Job: res.GetJob(), Steps: make([]jobdetail.Step, len(steps))}
	for i, from := range steps {
		to := &trace.Steps[i]
		*to = jobdetail.Step{BeganMS: from.BeganMS, EndedMS: from.EndedMS, Sampled: from.Sampled, ChildCount: from.ChildCount}
		for _, child := range from.Children {
			to.Children = append(to.Children, child.ID.String())
		}
		for _, a := range from.Attempts {
			attempt := convert.Attempt(&a)
			if attempt.GetState() == fsm.TaskSuccess.String() && attempt.GetWarning() == "" {
				if attempt.Warning, err = v.Warning(a.Ref, a.Fence); err != nil {
					return nil, err
				}
			}
			to.Attempts = append(to.Attempts, attempt)
		}
	}
	options, err := v.Options(id)
	if err != nil {
		return nil, err
	}
	trace.Partition = options.GetPartition()
	trace.TickMS = options.GetTickMs()
	trace.InputChanged, err = v.InputChanged(id)
	return trace, err
}

// CopyStepValue serves the dashboard. It needs the permissions of ReadValue.
func (s *server) CopyStepValue(ctx context.Context, of jobdetail.Value, w io.Writer) error {
	if err := s.authorize(ctx, &apiv1.ReadValueRequest{Id: of.Job, Namespace: of.Namespace}); err != nil {
		return s.fail(err)
	}
	v := s.host.Machine().View()
	defer v.Close()
	id, err := existingJob(v, of.Job, of.Namespace)
	if err != nil {
		return s.fail(err)
	}
	w = responseWriter{w} // the dashboard ends the copy once it has enough to display
	step, err := v.Step(id, of.Step)
	switch {
	case err != nil:
	case of.Shard != nil && of.Result:
		err = v.ItemResult(w, fsm.TaskRef{Job: id, Step: step, Shard: *of.Shard})
	case of.Shard != nil:
		err = v.ItemInput(w, fsm.TaskRef{Job: id, Step: step, Shard: *of.Shard}, ctx.Err)
	case of.Result:
		err = v.StepResult(w, id, of.Step)
	default:
		err = v.StepInput(w, id, step)
	}
	return s.fail(err)
}

// jobIn parses the ID and namespace of a request, and rejects a job that is in another
// namespace. A job that this node does not know is left to the state machine.
func (s *server) jobIn(id, namespace string) (fsm.JobID, error) {
	job, err := convert.ParseJobID(id)
	if err != nil {
		return job, err
	}
	ns, err := convert.ParseNamespace(namespace)
	if err != nil {
		return job, err
	}
	of, _, err := s.host.Machine().JobHead(job)
	switch {
	case errors.Is(err, fsm.ErrNotFound):
		return job, nil
	case err == nil && of != ns:
		return job, notIn(ns, job)
	}
	return job, err
}

func notIn(namespace string, id fsm.JobID) error {
	return convert.Refuse(fsm.CodeNotFound, "no job "+id.String()+" in namespace "+namespace).
		WithSubcode(subcode.UnknownJob)
}

// jobView reads a job of a namespace.
func jobView(v *fsm.View, id fsm.JobID, namespace string) (*fsm.JobView, error) {
	j, err := v.Job(id)
	if err != nil {
		return nil, err
	}
	if j.Namespace != namespace {
		return nil, notIn(namespace, id)
	}
	return j, nil
}

// existingJob parses a job's ID, and checks that the job exists in the namespace.
func existingJob(v *fsm.View, id, namespace string) (job fsm.JobID, err error) {
	if job, err = convert.ParseJobID(id); err != nil {
		return job, err
	}
	ns, err := convert.ParseNamespace(namespace)
	if err != nil {
		return job, err
	}
	of, _, err := v.JobHead(job)
	if err == nil && of != ns {
		err = notIn(ns, job)
	}
	return job, err
}

// knownMax limits the IDs in one KnownJobs call.
const knownMax = 1000

var _ = declare("KnownJobs", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// KnownJobs returns those of the given jobs that exist in a namespace. Callers delete files based
// on the response, so the read is always linearizable, and the response names the cluster and
// namespace.
func (s *server) KnownJobs(ctx context.Context, req *apiv1.KnownJobsRequest) (*apiv1.KnownJobsResponse, error) {
	return serveRead(ctx, s, req, false, apiv1connect.FanfoldClient.KnownJobs, knownJobs)
}

func knownJobs(v *fsm.View, q *apiv1.KnownJobsRequest) (*apiv1.KnownJobsResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if len(q.GetIds()) > knownMax {
		return nil, convert.Invalid("%d jobs requested; the maximum is %d: split them into several calls",
			len(q.GetIds()), knownMax)
	}
	res := &apiv1.KnownJobsResponse{ClusterId: v.ClusterID(), Namespace: ns}
	stopping := sync.OnceValue(func() map[fsm.JobID]bool {
		jobs := map[fsm.JobID]bool{}
		for _, lease := range v.RevokedLeases() {
			jobs[lease.Ref.Job] = true
		}
		return jobs
	})
	for _, text := range q.GetIds() {
		id, err := convert.ParseJobID(text)
		if err != nil {
			return nil, err
		}
		job, err := v.Job(id)
		switch {
		case errors.Is(err, fsm.ErrNotFound), err == nil && job.Namespace != ns:
			continue
		case err != nil:
			return nil, err
		}
		known := &apiv1.KnownJob{Id: text, Retried: job.Retried, StartedMs: max(job.CreatedMS, job.RunSinceMS)}
		if q.GetStep() != "" {
			known.StepActive = new(stepActive(job, q.GetStep(), stopping))
		}
		if !job.PartOf.IsZero() {
			known.PartOf = job.PartOf.String()
		}
		res.Jobs = append(res.Jobs, known)
	}
	return res, nil
}

// stepActive computes KnownJob.step_active. stopping reads every lease, so it is called last.
func stepActive(job *fsm.JobView, step string, stopping func() map[fsm.JobID]bool) bool {
	i := slices.IndexFunc(job.Steps, func(s fsm.StepView) bool { return s.Name == step })
	if i < 0 || job.Steps[i].State == fsm.TaskSuccess {
		return false
	}
	mayRun := !job.State.Ended() && !job.Steps[i].State.Ended()
	return mayRun || stopping()[job.ID]
}

var _ = declare("FindJob", policy{roles: authz.Read, scope: authz.Namespace})

// FindJob looks a job up by a key.
func (s *server) FindJob(ctx context.Context, req *apiv1.FindJobRequest) (*apiv1.FindJobResponse, error) {
	return serveRead(ctx, s, req, false, apiv1connect.FanfoldClient.FindJob, func(v *fsm.View, q *apiv1.FindJobRequest) (*apiv1.FindJobResponse, error) {
		ns, err := convert.ParseNamespace(q.GetNamespace())
		if err = cmp.Or(err, convert.CheckName("workflow", q.GetWorkflow()), convert.CheckName("key", q.GetKey())); err != nil {
			return nil, err
		}
		id, err := v.FindJob(ns, q.GetWorkflow(), q.GetKey(), q.GetSharedScope())
		if id.IsZero() {
			return &apiv1.FindJobResponse{}, err
		}
		return &apiv1.FindJobResponse{Job: id.String()}, nil
	})
}
