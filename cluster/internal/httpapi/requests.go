package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// callRequest is a request with a reply. It has one address: Job, JobKey, Workflow with Unique,
// Subject or Start.
type callRequest struct {
	Name      string          `json:"name"`
	Input     json.RawMessage `json:"input"`
	Namespace string          `json:"namespace"`
	Key       string          `json:"key"`
	By        string          `json:"by"`
	WaitMS    *uint32         `json:"waitMs"`

	Job      string         `json:"job"`
	JobKey   string         `json:"jobKey"`
	Workflow string         `json:"workflow"`
	Unique   string         `json:"unique"`
	Subject  string         `json:"subject"`
	Start    *submitRequest `json:"start"`
}

type pendingRequest struct {
	State   string `json:"state"`
	Request string `json:"request"`
}

// callBodyMax holds the largest value of a request, and the input of the job that it may start.
const callBodyMax = 1 << 20

// call sends a request and responds as reply does.
func (h *handler) call(w http.ResponseWriter, r *http.Request) {
	wait, err := serve(h, w, r, callBodyMax, h.sendRequest)
	if err != nil {
		WriteError(w, infoOf(err))
		return
	}
	h.writeReply(w, r, wait)
}

// sendRequest returns the call that awaits the reply.
func (h *handler) sendRequest(ctx context.Context, q *callRequest) (*apiv1.AwaitReplyRequest, error) {
	wait := &apiv1.AwaitReplyRequest{Namespace: q.Namespace, WaitMs: resultWaitMaxMS}
	if q.WaitMS != nil {
		wait.WaitMs = min(int64(*q.WaitMS), resultWaitMaxMS)
	}
	if q.Start == nil {
		res, err := h.api.SendSignal(ctx, &apiv1.SendSignalRequest{
			Name: q.Name, Namespace: q.Namespace, Value: q.Input, Key: q.Key, By: q.By, Request: true,
			Id: q.Job, JobKey: q.JobKey, Workflow: q.Workflow, Unique: q.Unique, Subject: q.Subject,
		})
		if err != nil {
			return nil, err
		}
		wait.Request = res.GetRequest()
		return wait, nil
	}
	if q.Job+q.JobKey+q.Workflow+q.Unique+q.Subject+q.Start.Namespace != "" {
		return nil, invalid("with start, leave out the other addresses, and give the namespace beside it")
	}
	q.Start.Namespace = q.Namespace
	res, err := h.submitWith(ctx, q.Start, &apiv1.JobSignal{Name: q.Name, Value: q.Input, Key: q.Key, By: q.By, Request: true})
	wait.Request = res.GetRequest()
	return wait, err
}

// reply serves the reply to a request as the body of a 200 response. A request without an outcome
// gets 202, and any other outcome 422.
func (h *handler) reply(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	wait, err := strconv.ParseUint(cmp.Or(query.Get("waitMs"), "0"), 10, 63)
	if err != nil {
		WriteError(w, infoOf(invalid("waitMs must be a number of milliseconds")))
		return
	}
	h.writeReply(w, r, &apiv1.AwaitReplyRequest{
		Request: r.PathValue("id"), Namespace: query.Get("namespace"), WaitMs: int64(min(wait, resultWaitMaxMS)),
	})
}

func (h *handler) writeReply(w http.ResponseWriter, r *http.Request, q *apiv1.AwaitReplyRequest) {
	w.Header().Set("Cache-Control", "no-store")
	res, err := h.api.AwaitReply(r.Context(), q)
	if err != nil && r.Method == http.MethodPost {
		// The request was accepted. An error would invite the client to send it again.
		res, err = &apiv1.AwaitReplyResponse{State: "PENDING"}, nil
	}
	if err != nil {
		WriteError(w, infoOf(err))
		return
	}
	switch m := res; m.GetState() {
	case "PENDING":
		write(w, http.StatusAccepted, pendingRequest{m.GetState(), q.GetRequest()})
	case "REPLIED":
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(m.GetValue())
	default:
		e := m.GetRejection()
		write(w, http.StatusUnprocessableEntity,
			jobFailure{Code: m.GetState(), Message: cmp.Or(e.GetMessage(), m.GetReason()), Type: e.GetType(), Details: []byte(e.GetDetails())})
	}
}

// workerReply is a task's answer to a request.
type workerReply struct {
	Request   string          `json:"request"`
	Value     json.RawMessage `json:"value"`
	Rejection *struct {
		Type    string          `json:"type"`
		Message string          `json:"message"`
		Details json.RawMessage `json:"details"`
	} `json:"rejection"`
}

func translateReplies(replies []workerReply) (all []*apiv1.Reply) {
	for _, r := range replies {
		one := &apiv1.Reply{Request: r.Request, Value: r.Value}
		if e := r.Rejection; e != nil {
			one.Rejection = &apiv1.TaskError{Type: cmp.Or(e.Type, "Error"), Message: e.Message, Details: string(e.Details)}
		}
		all = append(all, one)
	}
	return all
}
