package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("SubmitJobs", policy{roles: authz.Submit, scope: authz.PerJob})

// SubmitJobs returns a result for each job. A rejected job does not affect the others, except that
// the later jobs of its unique key share a temporary rejection.
func (s *server) SubmitJobs(ctx context.Context, req *apiv1.SubmitJobsRequest) (*apiv1.SubmitJobsResponse, error) {
	convert.PropagateTrace(requestHeader(ctx), req)
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SubmitJobs, s.submitWithWarnings)
}

// submissionQueues adds the queues that one submitted job affects beyond those of its graph.
func submissionQueues(e *affectedQueues, msg proto.Message) {
	j := msg.(*apiv1.Job)
	e.addBatch(j.GetOptions().GetBatch())
	if j.GetSignal() == nil {
		return
	}
	if g, err := dag.Decode(j.GetGraph()); err == nil { // the signal may go to an existing job
		unique := j.GetOptions().GetUnique()
		e.addJobByID(j.GetId())
		e.addJobsByKey(j.GetKey(), g.Name, unique.GetKey())
		if unique != nil && unique.GetKey() == "" {
			e.addAny()
		}
	}
}

func (s *server) submitJobs(
	ctx context.Context, eng *engine.Engine, req *apiv1.SubmitJobsRequest,
) (*apiv1.SubmitJobsResponse, error) {
	res, err := s.storeJobs(ctx, eng, req)
	if err == nil && s.cfg.Faults != nil {
		err = s.disturbSubmitted(ctx, req, res)
	}
	return res, err
}

func (s *server) storeJobs(
	ctx context.Context, eng *engine.Engine, req *apiv1.SubmitJobsRequest,
) (*apiv1.SubmitJobsResponse, error) {
	if err := checkSubmit(req); err != nil {
		return nil, err
	}
	res := &apiv1.SubmitJobsResponse{Results: make([]*apiv1.SubmitResult, len(req.GetJobs()))}
	slab := make([]apiv1.SubmitResult, len(req.GetJobs()))
	jobs := make([]*fsmpb.SubmitJob, 0, len(slab))
	sent := make([]int, 0, len(slab)) // the index in slab of each element of jobs
	messages := make([]submitted, len(slab))
	caller, scope := authz.FromContext(ctx), s.callScope(ctx)
	names := nameResolver{s: s, eng: eng}
	var keys submitKeys
	var signaled []int // the indexes in slab of the jobs with a signal
	var signals sync.WaitGroup
	failed := false
	defer func() {
		signals.Wait()
		if s.cfg.Acknowledged != nil && !failed {
			s.cfg.Acknowledged(acceptedIDs(res))
		}
	}()
	for i, j := range req.GetJobs() {
		res.Results[i] = &slab[i]
		if j.GetWorkflow() != "" {
			resolved, err := names.resolve(ctx, j)
			if err != nil {
				slab[i].Id, slab[i].Error = convert.Truncate(j.GetId(), convert.NameMax), s.errorInfo(err)
				continue
			}
			j = resolved
		}
		id, job, err := s.submitOf(j, &messages[i])
		slab[i].Id = id.String()
		if err == nil {
			err = s.authorizeJob(caller, j)
			job.Graph, job.Options = j.GetGraph(), convert.WithCallScope(job.Options, scope)
		}
		if err == nil {
			err = s.checkStartSignal(eng, j.GetSignal(), job)
		}
		if err != nil {
			slab[i].Id, slab[i].Error = convert.Truncate(j.GetId(), convert.NameMax), s.errorInfo(err)
			continue
		}
		if len(slab) > 1 {
			keys.add(i, job.Namespace, j, s.graphs)
		}
		if j.GetSignal() != nil {
			signaled = append(signaled, i)
			continue
		}
		jobs, sent = append(jobs, job), append(sent, i)
	}
	if len(keys.repeats) > 0 {
		err := s.submitInOrder(ctx, eng, req, messages, &keys, res)
		failed = err != nil
		return res, err
	}
	for _, i := range signaled {
		signals.Go(func() { s.submitWithSignal(ctx, eng, req.Jobs[i].Signal, &messages[i].job, &slab[i]) })
	}
	if len(jobs) == 0 && len(slab) > 0 {
		return res, nil
	}
	answers, index, err := eng.Submit(ctx, jobs)
	if err != nil {
		failed = true
		return nil, err
	}
	res.Index = index
	for k, a := range answers {
		r := &slab[sent[k]]
		switch {
		case a.Refusal != nil:
			r.Error = s.errorInfo(a.Refusal)
		case a.Existing:
			r.Id, r.Existing = a.Job.String(), true
		}
	}
	return res, nil
}

func acceptedIDs(res *apiv1.SubmitJobsResponse) (ids []string) {
	for _, r := range res.GetResults() {
		if r != nil && r.GetError() == nil {
			ids = append(ids, r.GetId())
		}
	}
	return ids
}

func checkSubmit(req *apiv1.SubmitJobsRequest) error {
	if n := len(req.GetJobs()); n > convert.SubmitJobsMax {
		return convert.TooLarge("%d jobs in one call; the maximum is %d", n, convert.SubmitJobsMax)
	}
	bytes := 0
	for _, j := range req.GetJobs() {
		bytes += len(j.GetGraph()) + len(j.GetInput().GetInline())
	}
	if bytes > convert.SubmitBytesMax {
		for _, j := range req.GetJobs() {
			if len(j.GetGraph()) > dag.MaxEncoded { // splitting the call would not help
				return graphTooLarge(j.GetGraph())
			}
		}
		return convert.TooLarge("%d bytes of graphs and inputs in one call; the maximum is %d: split it into several calls",
			bytes, convert.SubmitBytesMax)
	}
	return nil
}

// submitOf validates one job and converts it. The result points into the given storage.
func (s *server) submitOf(j *apiv1.Job, into *submitted) (fsm.JobID, *fsmpb.SubmitJob, error) {
	var id fsm.JobID
	var err error
	if j.GetId() == "" {
		id = fsm.JobID(ulid.Make())
	} else if id, err = convert.ParseJobID(j.GetId()); err != nil {
		return id, nil, err
	}
	ns, err := convert.ParseNamespace(j.GetNamespace())
	if err != nil {
		return id, nil, err
	}
	if err := s.graphs.check(j.GetGraph()); err != nil {
		return id, nil, err
	}
	input := &into.input
	if err := convert.FillValue(input, "the input", j.GetInput()); err != nil {
		return id, nil, err
	}
	if err := convert.CheckTimestamp("not_before_ms", j.GetNotBeforeMs()); err != nil {
		return id, nil, err
	}
	if err := convert.CheckRetention("retain_ms", j.GetRetainMs()); err != nil {
		return id, nil, err
	}
	if len(j.GetKey()) > convert.NameMax {
		return id, nil, convert.Invalid("the idempotency key is %d bytes; the maximum is %d: use a hash of it",
			len(j.GetKey()), convert.NameMax)
	}
	options, err := convert.ParseJobOptions(j.GetOptions(), input)
	if err != nil {
		return id, nil, err
	}
	into.id = id
	into.job = fsmpb.SubmitJob{Job: into.id[:], Namespace: ns, Graph: j.GetGraph(), Input: input,
		NotBeforeMs: j.GetNotBeforeMs(), RetainMs: j.GetRetainMs(), Key: j.GetKey(), Options: options}
	return id, &into.job, nil
}

// submitted holds the messages that one job becomes, so that a slice of them needs one allocation.
type submitted struct {
	id    fsm.JobID
	input fsmpb.Value
	job   fsmpb.SubmitJob
}

// submitTimeout limits the time for one message of SubmitStream. It equals the SDK's timeout. Jobs
// that are still queued then are dropped, so that an overloaded leader does no work for clients
// that have given up.
const submitTimeout = 5 * time.Second

type submitStream = connect.BidiStream[apiv1.SubmitJobsRequest, apiv1.SubmitJobsResponse]

var _ = declare("SubmitStream", policy{roles: authz.Submit, scope: authz.PerJob})

// SubmitStream handles each message like a SubmitJobs call. A follower forwards each message. A
// node that is short of room for streams ends the stream after one message.
func (s *server) SubmitStream(ctx context.Context, stream *submitStream) error {
	serving := ctx.Value(servingKey{}).(context.Context)
	lasts := s.cfg.Streams.Open(resourcelimit.Submitter)
	if lasts {
		defer s.cfg.Streams.Close(resourcelimit.Submitter)
	} else {
		var cancel context.CancelFunc
		serving, cancel = context.WithTimeout(serving, submitTimeout)
		defer cancel()
	}
	defer stopReading(ctx, serving)()        // an idle stream must not delay a shutdown
	if err := stream.Send(nil); err != nil { // send the header, so that the client detects a broken connection at once
		return err
	}
	for {
		req, err := stream.Receive()
		if errors.Is(err, io.EOF) || (err != nil && serving.Err() != nil) {
			return nil // a clean end means that no message was accepted since the last response
		}
		if err != nil {
			return err
		}
		if err := s.answerSubmit(ctx, stream, req); err != nil || !lasts {
			return err
		}
	}
}

// stopReading interrupts Receive when serving ends. The handler must call release before it
// returns.
func stopReading(ctx, serving context.Context) (release func()) {
	stop := connectionOf(ctx).stopRead
	done := make(chan struct{})
	cancel := context.AfterFunc(serving, func() {
		defer close(done)
		stop()
	})
	return func() {
		if !cancel() {
			<-done // the connection must not be used after the handler returns
		}
	}
}

func (s *server) answerSubmit(ctx context.Context, stream *submitStream, req *apiv1.SubmitJobsRequest) error {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	res, err := onLeader(ctx, s, req, apiv1connect.FanfoldClient.SubmitJobs, s.submitJobs)
	if err != nil {
		return err
	}
	return stream.Send(res)
}

// submitWithWarnings is submitJobs plus a warning for each task that no connected worker runs.
// SubmitStream skips the warnings to save their cost; ExplainTask gives the same information.
func (s *server) submitWithWarnings(
	ctx context.Context, eng *engine.Engine, req *apiv1.SubmitJobsRequest,
) (*apiv1.SubmitJobsResponse, error) {
	res, err := s.submitJobs(ctx, eng, req)
	if err != nil {
		return nil, err
	}
	var last *apiv1.Job // the jobs of one call usually share a graph
	var notes []string
	for i, j := range req.GetJobs() {
		r := res.GetResults()[i]
		if r.GetError() != nil || r.GetExisting() {
			continue
		}
		if last == nil || j.GetNamespace() != last.GetNamespace() || j.GetWorkflow() != last.GetWorkflow() ||
			j.GetOptions().GetVersion() != last.GetOptions().GetVersion() ||
			!bytes.Equal(j.GetGraph(), last.GetGraph()) {
			last, notes = j, s.warningsFor(j)
		}
		r.Notes = notes
	}
	return res, nil
}

func (s *server) warningsFor(j *apiv1.Job) (notes []string) {
	ns, err := convert.ParseNamespace(j.GetNamespace())
	if err != nil {
		return nil
	}
	graph := j.GetGraph()
	if len(graph) == 0 {
		w, _ := withView(context.Background(), s, workflowRequest(j), s.currentWorkflow)
		graph = w.GetGraph()
	}
	if d := s.host.Machine().Declarations(); d.Any() {
		graph = s.graphs.pinned(graph, ns, d)
		_ = s.graphs.check(graph) // it was accepted; this caches its needs
	}
	known, _ := s.graphs.lookup(graph)
	for _, need := range known.needs {
		if note := need.Missing(s.workers.in(s, ns)); note != "" {
			notes = append(notes, note)
		}
	}
	return notes
}

// workerCache is a recent list of the connected workers, for submission warnings.
type workerCache struct {
	mu      sync.Mutex
	at      time.Time
	ttl     time.Duration // how long the list is used: 100 times what it took to read
	workers map[string][]*apiv1.Worker
}

// in returns the workers of a namespace. Workers with the same queues and tasks appear once.
func (c *workerCache) in(s *server, namespace string) []*apiv1.Worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) < c.ttl {
		return c.workers[namespace]
	}
	began := time.Now()
	v := s.host.Machine().View()
	defer v.Close()
	all, err := v.Sessions()
	if err != nil {
		return c.workers[namespace]
	}
	c.workers = map[string][]*apiv1.Worker{}
	seen := map[string]bool{}
	for i := range all {
		if key := workerShape(&all[i]); !all[i].Away && !seen[key] {
			seen[key] = true
			c.workers[all[i].Namespace] = append(c.workers[all[i].Namespace], convert.Worker(&all[i]))
		}
	}
	c.at, c.ttl = time.Now(), 100*time.Since(began)
	return c.workers[namespace]
}

func workerShape(w *fsm.SessionView) string {
	var b bytes.Buffer
	b.WriteString(w.Namespace)
	for _, q := range w.Queues {
		b.WriteByte(0)
		b.WriteString(q.Queue)
	}
	b.WriteByte(1)
	for _, k := range w.Kinds {
		b.WriteByte(0)
		b.WriteString(k.GetName())
	}
	return b.String()
}
