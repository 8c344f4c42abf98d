package sdktest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// recorders maps each client of NewClient to its *recorder, until its test ends.
var recorders sync.Map

// NewClient returns a client that records submissions for [Enqueued] instead of sending them. It
// needs no cluster, runs nothing and does not deduplicate. Calls that need a cluster, such as
// Await, fail.
func NewClient(t testing.TB) *sdk.Client {
	t.Helper()
	r := &recorder{blobs: map[string][]byte{}}
	client, err := sdk.NewClient(sdk.ClientConfig{
		Addresses: []string{"sdktest.invalid:7400"}, HTTPClient: &http.Client{Transport: r},
		Interceptors: []connect.Interceptor{connect.UnaryInterceptorFunc(r.intercept)},
	})
	if err != nil {
		t.Fatal(err)
	}
	r.stream = sync.OnceFunc(func() {
		t.Log("sdktest: waiting for a job needs a cluster: use Run or NewCluster; closing the client")
		client.Close()
	})
	recorders.Store(client, r)
	t.Cleanup(func() {
		recorders.Delete(client)
		client.Close()
	})
	return client
}

// Submission is a recorded job.
type Submission[In any] struct {
	ID        string
	Input     In
	Queue     string    // of the job's first step
	Key       string    // from [sdk.JobKey]
	Partition string    // from [sdk.Partition]
	StartAt   time.Time // from [sdk.StartAt] or [sdk.RunIn]; zero: at once
	Headers   map[string]string
}

// Enqueued returns the jobs of a task or workflow that were submitted through client, in order.
// The client must come from [NewClient], or from [sdk.ClientOf] with a [Context].
func Enqueued[In, Out any](t testing.TB, client *sdk.Client, unit sdk.Submittable[In, Out]) (all []Submission[In]) {
	t.Helper()
	v, ok := recorders.Load(client)
	if !ok {
		t.Fatal("sdktest: Enqueued needs a client from NewClient or Context; use Client.List with a cluster")
	}
	r := v.(*recorder)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, job := range r.jobs {
		g, err := dag.Decode(job.GetGraph())
		if err != nil {
			t.Fatalf("sdktest: job %s has an invalid graph: %v", job.GetId(), err)
		}
		if g.Name != unit.Name() {
			continue
		}
		s := Submission[In]{ID: job.GetId(), Key: job.GetKey(), Partition: job.GetOptions().GetPartition(),
			Headers: worker.OwnHeaders(job.GetOptions().GetHeaders())}
		if len(g.Steps) > 0 {
			s.Queue = cmp.Or(g.Steps[0].Options.Queue, "default")
		}
		if ms := job.GetNotBeforeMs(); ms != 0 {
			s.StartAt = time.UnixMilli(ms)
		}
		input := slices.Concat(job.GetInput().GetInline(), r.blobs[string(job.GetInput().GetBlob().GetId())])
		if err := json.Unmarshal(input, &s.Input); err != nil {
			t.Fatalf("sdktest: input of job %s: %v", job.GetId(), err)
		}
		all = append(all, s)
	}
	return all
}

// recorder answers a client's calls in place of a node.
type recorder struct {
	stream func() // called when the client opens a stream

	mu    sync.Mutex // guards what follows
	jobs  []*apiv1.Job
	blobs map[string][]byte
}

func (r *recorder) intercept(connect.UnaryFunc) connect.UnaryFunc {
	return func(_ context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		switch q := req.Any().(type) {
		case *apiv1.SubmitJobsRequest:
			res := new(apiv1.SubmitJobsResponse)
			for _, job := range q.GetJobs() {
				r.jobs, res.Results = append(r.jobs, job), append(res.Results, &apiv1.SubmitResult{Id: job.GetId()})
			}
			return connect.NewResponse(res), nil
		case *apiv1.PutChunkRequest:
			r.blobs[string(q.GetBlob())] = append(r.blobs[string(q.GetBlob())], q.GetData()...)
			return connect.NewResponse(new(apiv1.PutChunkResponse)), nil
		case *apiv1.ClusterStatusRequest:
			return connect.NewResponse(&apiv1.ClusterStatusResponse{NewestVersion: 1 << 30}), nil
		case *apiv1.SaveTaskRequest: // the attempt remembers what it has saved
			return connect.NewResponse(new(apiv1.SaveTaskResponse)), nil
		case *apiv1.AppendStreamRequest:
			return connect.NewResponse(new(apiv1.AppendStreamResponse)), nil
		case *apiv1.TellJobRequest:
			return connect.NewResponse(new(apiv1.TellJobResponse)), nil
		}
		return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("sdktest: %s needs a cluster: use Run or NewCluster", req.Spec().Procedure))
	}
}

// RoundTrip receives only streams. The client would reopen them forever, so it is closed.
func (r *recorder) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Body != nil {
		req.Body.Close()
	}
	r.stream()
	return nil, sdk.ErrClosed
}
