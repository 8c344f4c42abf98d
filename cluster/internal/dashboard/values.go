package dashboard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxValueBytes is how much of a value a page shows.
const maxValueBytes = 64 << 10

// localClient returns a function that gives an in-process client of the node's own API, for streams
// and response headers, which a direct call cannot give. The client is created on first use.
func localClient(api apiv1connect.FanfoldHandler) func() apiv1connect.FanfoldClient {
	return sync.OnceValue(func() apiv1connect.FanfoldClient {
		_, handler := apiv1connect.NewFanfoldHandler(api)
		return apiv1connect.NewFanfoldClient(&http.Client{Transport: localTransport{handler}}, "http://inside")
	})
}

// localTransport serves requests by calling a handler. It buffers the response, and cuts it off at
// the limit in the request's context.
type localTransport struct{ http.Handler }

func (h localTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := &limitedRecorder{header: http.Header{}, status: http.StatusOK}
	w.limit, _ = r.Context().Value(limitKey{}).(int)
	r = r.Clone(r.Context())
	r.RequestURI = r.URL.RequestURI()
	h.ServeHTTP(w, r)
	return &http.Response{StatusCode: w.status, Header: w.header, Body: io.NopCloser(&w.body), Request: r, ProtoMajor: 1, ProtoMinor: 1}, nil
}

// limitKey is the context key for the number of response bytes wanted.
type limitKey struct{}

type limitedRecorder struct {
	limit  int
	header http.Header
	status int
	body   bytes.Buffer
}

var errEnough = errors.New("the value is too large to display")

func (w *limitedRecorder) Header() http.Header    { return w.header }
func (w *limitedRecorder) WriteHeader(status int) { w.status = status }
func (w *limitedRecorder) Flush()                 {}
func (w *limitedRecorder) Write(p []byte) (int, error) {
	if w.body.Len() > w.limit {
		return 0, errEnough
	}
	return w.body.Write(p)
}

// value is a JSON document of a job, or its beginning.
type value struct {
	Text string
	Cut  bool
}

// read reads up to limit bytes of a job's document.
func (d *dashboard) read(ctx context.Context, q *apiv1.ReadValueRequest, limit int) (value, error) {
	q.Consistency = stale
	stream, err := d.client().ReadValue(context.WithValue(ctx, limitKey{}, limit), q)
	if err != nil {
		return value{}, err
	}
	defer stream.Close()
	var text []byte
	for len(text) <= limit && stream.Receive() {
		text = append(text, stream.Msg().GetData()...)
	}
	if len(text) > limit {
		return value{string(text[:limit]), true}, nil
	}
	return value{Text: string(text)}, stream.Err()
}

func (d *dashboard) encodedGraph(ctx context.Context, id, ns string) ([]byte, error) {
	q := &apiv1.ReadValueRequest{Id: id, Namespace: ns, What: &apiv1.ReadValueRequest_Graph{Graph: true}}
	graph, err := d.read(ctx, q, dag.MaxEncoded)
	return []byte(graph.Text), err
}

func (d *dashboard) graphOf(ctx context.Context, j *apiv1.JobStatus) (*dag.Graph, error) {
	encoded, err := d.encodedGraph(ctx, j.GetId(), j.GetNamespace())
	if err != nil {
		return nil, err
	}
	return dag.Decode(encoded)
}

// itemSearchTimeout limits the search for the input of a finished item, so that the rest of the page
// still loads.
const itemSearchTimeout = 2 * time.Second

// itemInput keeps the input of the item that a live page shows, because finding it can mean scanning
// the item's whole list.
type itemInput struct {
	value
	when string // the circumstances in which it was read
}

// jobValues are the input and the result of a job.
type jobValues struct{ Input, Result value }

func (d *dashboard) jobValues(ctx context.Context, j *apiv1.JobStatus) (v jobValues) {
	id, ns := j.GetId(), j.GetNamespace()
	// Both are optional: the job may have been purged.
	v.Input, _ = d.read(ctx, &apiv1.ReadValueRequest{Id: id, Namespace: ns, What: &apiv1.ReadValueRequest_Input{Input: true}}, maxValueBytes)
	if j.GetState() == "SUCCESS" {
		v.Result, _ = d.read(ctx, &apiv1.ReadValueRequest{Id: id, Namespace: ns, What: &apiv1.ReadValueRequest_Result{Result: true}}, maxValueBytes)
	}
	return v
}

// readStepValues reads the input and the result of a step or item, as far as they exist.
func (d *dashboard) readStepValues(ctx context.Context, v *taskView, cache *itemInput) {
	of := jobdetail.Value{Namespace: v.Job.GetNamespace(), Job: v.Job.GetId(), Step: v.Step.GetName()}
	if v.Step.GetKind() != "map" && v.Step.GetKind() != "fold" {
		v.Shard = ""
	}
	of.Shard, _ = shardOf(v.Shard) // the caller has validated it
	if of.Shard != nil {
		if now := fmt.Sprint(v.Job.GetRuns(), v.State, v.InputChanged); cache.when != now {
			cache.when = now
			search, cancel := context.WithTimeout(ctx, itemSearchTimeout)
			cache.value, _ = d.stepValue(search, of)
			cancel()
		}
		v.Input = cache.value
	} else if hasInput(v.Job, v.Step) {
		v.Input, _ = d.stepValue(ctx, of)
	}
	if of.Shard != nil || v.State == "SUCCESS" || v.State == "UNDONE" || (v.Step.GetKind() == "map" && v.Step.GetSucceeded() > 0) {
		of.Result = true
		v.Result, _ = d.stepValue(ctx, of) // there may be none
	}
}

// hasInput reports whether a step's input is complete. Before that, the results of an unfinished
// map would be rendered as if they were all.
func hasInput(j *apiv1.JobStatus, s *apiv1.StepStatus) bool {
	if s.GetKind() == "some" || s.GetState() == "SKIPPED" {
		return false
	}
	ran := s.GetKind() != "fold" && s.GetState() != "BLOCKED" && (s.GetAttempts() > 0 || s.GetSucceeded() > 0 || s.GetDead() > 0)
	return ran || !slices.ContainsFunc(j.GetSteps(), func(before *apiv1.StepStatus) bool {
		return before.GetState() != "SUCCESS" && before.GetState() != "SKIPPED" && slices.Contains(s.GetAfter(), before.GetName())
	})
}

func (d *dashboard) stepValue(ctx context.Context, of jobdetail.Value) (value, error) {
	reader, ok := d.api.(jobdetail.Reader)
	if !ok {
		return value{}, errors.ErrUnsupported
	}
	w := &limitedRecorder{limit: maxValueBytes}
	err := reader.CopyStepValue(ctx, of, w)
	if w.body.Len() > maxValueBytes {
		return value{string(w.body.Bytes()[:maxValueBytes]), true}, nil
	}
	if err != nil {
		return value{}, err
	}
	return value{Text: w.body.String()}, nil
}
