package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// resultWaitMaxMS keeps a wait for a result well below the 60 s after which stock proxies give up.
const resultWaitMaxMS = 30_000

type submitRequest struct {
	Task        string          `json:"task"`
	Workflow    string          `json:"workflow"`
	Input       json.RawMessage `json:"input"`
	Namespace   string          `json:"namespace"`
	Key         string          `json:"key"`
	Queue       string          `json:"queue"`
	DelayMS     int64           `json:"delayMs"`
	Priority    *int            `json:"priority"`
	MaxAttempts uint32          `json:"maxAttempts"`
	AtMostOnce  bool            `json:"atMostOnce"`
	TimeoutMS   int64           `json:"timeoutMs"`
	Unique      *uniqueKey      `json:"unique"`
}

type uniqueKey struct {
	Key         string `json:"key"`
	OnConflict  string `json:"onConflict"`
	SharedScope string `json:"sharedScope"`
}

type submitResponse struct {
	ID       string   `json:"id"`
	Existing bool     `json:"existing"`
	Notes    []string `json:"notes,omitempty"`
}

func (h *handler) submit(ctx context.Context, q *submitRequest) (*submitResponse, error) {
	r, err := h.submitWith(ctx, q, nil)
	if err != nil {
		return nil, err
	}
	return &submitResponse{r.Id, r.Existing, r.Notes}, nil
}

// graph returns the graph of a task, or nil for a workflow, whose graph the cluster has.
func (h *handler) graph(q *submitRequest) ([]byte, error) {
	if q.Workflow != "" {
		if q.Task != "" || q.Queue != "" || q.TimeoutMS != 0 || q.MaxAttempts != 0 || q.AtMostOnce {
			return nil, invalid("workflow cannot be combined with task, queue, timeoutMs, maxAttempts or atMostOnce")
		}
		return nil, nil
	}
	if !dag.ValidName(q.Task) {
		return nil, invalid("task must be a name of 1 to 255 letters, digits and ._/-")
	}
	return h.graphs.of(taskShape{q.Task, q.Queue, q.TimeoutMS, q.MaxAttempts, q.AtMostOnce})
}

// priority returns the priority as the main API counts it: from 1, and 0 for the default.
func (q *submitRequest) priority() (uint32, error) {
	if q.Priority == nil {
		return 0, nil
	}
	if *q.Priority < 0 || *q.Priority > 9 {
		return 0, invalid("priority must be from 0 (first) to 9 (last)")
	}
	return uint32(*q.Priority) + 1, nil
}

// submitWith submits a job, together with a signal unless that is nil.
func (h *handler) submitWith(ctx context.Context, q *submitRequest, signal *apiv1.JobSignal) (*apiv1.SubmitResult, error) {
	graph, err := h.graph(q)
	if err != nil {
		return nil, err
	}
	priority, err := q.priority()
	if err != nil {
		return nil, err
	}
	input, err := h.value(ctx, q.Namespace, q.Input, false)
	if err != nil {
		return nil, err
	}
	job := &apiv1.Job{Namespace: q.Namespace, Graph: graph, Input: input, Key: q.Key, Options: &apiv1.JobOptions{StartInMs: q.DelayMS}}
	job.Options.Priority = priority
	job.Id = ulid.Make().String()
	job.Workflow, job.Signal = q.Workflow, signal
	if u := q.Unique; u != nil {
		job.Options.Unique = &apiv1.Unique{Key: u.Key, OnConflict: u.OnConflict, SharedScope: u.SharedScope}
	}
	res, err := h.api.SubmitJobs(ctx, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
	if err != nil {
		return nil, submitError(job, infoOf(err))
	}
	r := res.Results[0]
	if r.Error != nil {
		return nil, submitError(job, r.Error)
	}
	return r, nil
}

type jobState struct {
	State string `json:"state"`
}

type jobFailure struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Type    string `json:"type"`
	Cause   string `json:"cause,omitempty"`

	Details json.RawMessage `json:"details,omitempty"`
}

// failureOf returns why a job did not succeed, or nil if it has not failed or been canceled.
func failureOf(r *apiv1.JobResult) *jobFailure {
	if r.GetState() != "FAILURE" && r.GetState() != "CANCELED" {
		return nil
	}
	e := r.GetError()
	return &jobFailure{Code: r.GetState(), Message: e.GetMessage(), Type: e.GetType(), Cause: e.GetCause(), Details: []byte(e.GetDetails())}
}

// result serves a job's result as the body of a 200 response. An unfinished job gets 202, and a
// failed or canceled one gets 422.
func (h *handler) result(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	wait, err := strconv.ParseUint(cmp.Or(query.Get("waitMs"), "0"), 10, 63)
	if err != nil {
		WriteError(w, infoOf(invalid("waitMs must be a number of milliseconds")))
		return
	}
	q := &apiv1.GetJobRequest{Id: r.PathValue("id"), Namespace: query.Get("namespace"), WaitMs: int64(min(wait, resultWaitMaxMS)), WithResult: true}
	res, err := h.api.GetJob(r.Context(), q)
	if err != nil {
		WriteError(w, infoOf(err))
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	switch end := res.Result; {
	case end == nil:
		write(w, http.StatusAccepted, jobState{res.Job.GetState()})
	case end.State != "SUCCESS":
		write(w, http.StatusUnprocessableEntity, failureOf(end))
	case !end.Large:
		_, _ = w.Write(end.Result)
	default:
		out := &startedWriter{ResponseWriter: w}
		err := h.api.CopyValue(r.Context(), &apiv1.ReadValueRequest{Id: q.Id, Namespace: q.Namespace, What: &apiv1.ReadValueRequest_Result{Result: true}}, out)
		if err != nil && out.started {
			// Abort the response, so that the client cannot mistake a truncated result for a
			// complete one.
			panic(http.ErrAbortHandler)
		} else if err != nil {
			WriteError(w, infoOf(err))
		}
	}
}

type startedWriter struct {
	http.ResponseWriter
	started bool
}

func (w *startedWriter) Write(p []byte) (int, error) {
	w.started = true
	return w.ResponseWriter.Write(p)
}
