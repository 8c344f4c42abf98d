package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	leasesMax = 20_000 // in one request: twice the slots that a worker may have
	// largeInputsMax ends a poll's response once its large inputs total this many bytes.
	largeInputsMax = 16 << 20
)

type pollRequest struct {
	Session   uint64            `json:"session,string"`
	Namespace string            `json:"namespace"`
	Worker    string            `json:"worker"`
	Version   string            `json:"version"`
	Tasks     []string          `json:"tasks"`
	Queues    map[string]uint32 `json:"queues"`
	TTLMS     int64             `json:"ttlMs"`
	Running   []lease           `json:"running"`
	WaitMS    int64             `json:"waitMs"`
}

type pollResponse struct {
	Session     uint64  `json:"session,string"`
	HeartbeatMS int64   `json:"heartbeatMs"`
	Tasks       []task  `json:"tasks"`
	Cancel      []lease `json:"cancel"`
}

type task struct {
	Lease     lease             `json:"lease"`
	Task      string            `json:"task"`
	Input     json.RawMessage   `json:"input"`
	Job       string            `json:"job"`
	Queue     string            `json:"queue"`
	Attempt   uint32            `json:"attempt"`
	Key       string            `json:"key"`
	TimeoutMS int64             `json:"timeoutMs,omitempty"`
	Headers   map[string]string `json:"headers,omitempty"`
}

func checkLeases(n int) error {
	if n > leasesMax {
		return invalid("%d leases in one request; the maximum is %d", n, leasesMax)
	}
	return nil
}

func (h *handler) poll(ctx context.Context, q *pollRequest) (*pollResponse, error) {
	if err := checkLeases(len(q.Running)); err != nil {
		return nil, err
	}
	running, held := indexLeases(q.Running)
	hello := &apiv1.Hello{Session: q.Session, Namespace: q.Namespace, Worker: q.Worker, Version: q.Version, TtlMs: q.TTLMS, Held: held}
	for _, name := range q.Tasks {
		hello.Kinds = append(hello.Kinds, &apiv1.TaskKind{Name: name})
	}
	for _, name := range slices.Sorted(maps.Keys(q.Queues)) {
		hello.Queues = append(hello.Queues, &apiv1.QueueSlots{Queue: name, Slots: q.Queues[name]})
	}
	// A cancellation does not end the wait, or a worker that ignores it would poll in a tight loop.
	res, err := h.api.PollWork(ctx, connect.NewRequest(&apiv1.PollWorkRequest{Hello: hello, Revoked: held, WaitMs: q.WaitMS}))
	if err != nil {
		return nil, err
	}
	welcome := res.Msg.Welcome
	out := &pollResponse{Session: welcome.Session, HeartbeatMS: welcome.HeartbeatMs, Tasks: []task{}, Cancel: []lease{}}
	for _, f := range welcome.Drop {
		out.Cancel = running.pick(out.Cancel, f)
	}
	for _, r := range res.Msg.Revokes {
		out.Cancel = running.pick(out.Cancel, r.Fence)
	}
	large := 0
	for _, a := range res.Msg.Assignments {
		if a.Large {
			var input bytes.Buffer
			read := &apiv1.ReadValueRequest{Id: a.Job, Namespace: q.Namespace, What: &apiv1.ReadValueRequest_Task{Task: a.Task}}
			if large > largeInputsMax || h.api.CopyValue(ctx, read, &input) != nil {
				continue // the next poll returns it again, if it is still leased
			}
			a.Input, large = input.Bytes(), large+input.Len()
		}
		// The main API accepts such inputs, and a strict parser would reject the whole response.
		if !utf8.Valid(a.Input) {
			a.Input = bytes.ToValidUTF8(a.Input, []byte("\uFFFD"))
		}
		out.Tasks = append(out.Tasks, task{leaseOf(a), a.Kind, a.Input, a.Job, a.Queue, a.Attempt, idempotencyKey(a), a.TimeoutMs, a.Headers})
	}
	return out, nil
}

// idempotencyKey is the same as sdk.Key, so that workers in several languages can share a task.
func idempotencyKey(a *apiv1.Assignment) string {
	key := a.Job + "/" + a.Step + "/" + strconv.FormatUint(a.Task.GetShard(), 10)
	if a.Undone > 0 {
		key += "/" + strconv.FormatUint(uint64(a.Undone), 10)
	}
	return key
}

type heartbeatRequest struct {
	Session   uint64  `json:"session,string"`
	Namespace string  `json:"namespace"`
	Running   []lease `json:"running"`
	Drain     bool    `json:"drain"`
	Close     bool    `json:"close"`
}

type heartbeatResponse struct {
	Cancel []lease `json:"cancel"`
}

func (h *handler) heartbeat(ctx context.Context, q *heartbeatRequest) (*heartbeatResponse, error) {
	if err := checkLeases(len(q.Running)); err != nil {
		return nil, err
	}
	running, held := indexLeases(q.Running)
	work := &apiv1.WorkRequest{Heartbeat: true, Drain: q.Drain, Goodbye: q.Close}
	for _, f := range held { // for tasks with a heartbeat timeout
		work.Progress = append(work.Progress, &apiv1.Progress{Fence: f})
	}
	res, err := h.api.SendWork(ctx, connect.NewRequest(&apiv1.SendWorkRequest{Session: q.Session, Namespace: q.Namespace, Work: work, Held: held}))
	if err != nil {
		return nil, err
	}
	out := &heartbeatResponse{Cancel: []lease{}}
	for _, r := range res.Msg.Revokes {
		out.Cancel = running.pick(out.Cancel, r.Fence)
	}
	return out, nil
}

type reportRequest struct {
	Session   uint64    `json:"session,string"`
	Namespace string    `json:"namespace"`
	Reports   []outcome `json:"reports"`
}

type outcome struct {
	Lease   *lease          `json:"lease"`
	Result  json.RawMessage `json:"result"`
	Error   *taskError      `json:"error"`
	Release bool            `json:"release"`
}

type taskError struct {
	Type         string `json:"type"`
	Message      string `json:"message"`
	Stack        string `json:"stack"`
	Permanent    bool   `json:"permanent"`
	RetryAfterMS int64  `json:"retryAfterMs"`
}

type reportResponse struct {
	Rejected []rejection `json:"rejected"`
}

type rejection struct {
	Lease   lease  `json:"lease"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (h *handler) report(ctx context.Context, q *reportRequest) (*reportResponse, error) {
	if err := checkLeases(len(q.Reports)); err != nil {
		return nil, err
	}
	var reported []lease
	for _, o := range q.Reports {
		hasResult := len(o.Result) > 0 && string(o.Result) != "null"
		if o.Lease == nil || o.Error != nil && (o.Release || hasResult) || o.Release && hasResult {
			return nil, invalid("a report needs a lease, and at most one of result, error and release")
		}
		reported = append(reported, *o.Lease)
	}
	index, _ := indexLeases(reported)
	out := &reportResponse{Rejected: []rejection{}}
	for rest := q.Reports; len(rest) > 0; {
		work, err := h.nextReports(ctx, q.Namespace, rest)
		if err != nil {
			return nil, err
		}
		rest = rest[len(work.Reports):]
		res, err := h.api.SendWork(ctx, connect.NewRequest(&apiv1.SendWorkRequest{Session: q.Session, Namespace: q.Namespace, Work: work}))
		if err != nil {
			return nil, err
		}
		for _, ack := range res.Msg.Acks {
			switch l := index.pick(nil, ack.Fence); {
			case ack.Accepted:
			case statuses[ack.Code] == 429 || statuses[ack.Code] >= 500: // repeating the accepted ones is harmless
				return nil, &apiError{&apiv1.ErrorInfo{Code: ack.Code, Message: ack.Message}}
			case len(l) > 0:
				out.Rejected = append(out.Rejected, rejection{l[0], ack.Code, ack.Message})
			}
		}
	}
	return out, nil
}

// nextReports translates as many outcomes as fit into one message, and at least one.
func (h *handler) nextReports(ctx context.Context, namespace string, outcomes []outcome) (*apiv1.WorkRequest, error) {
	work, size := new(apiv1.WorkRequest), 0
	for _, o := range outcomes {
		r := &apiv1.Report{Fence: o.Lease.fence(), Task: o.Lease.task()}
		switch e := o.Error; {
		case e != nil:
			r.Outcome = &apiv1.Report_Failure{Failure: &apiv1.Failure{Permanent: e.Permanent, RetryAfterMs: e.RetryAfterMS,
				Error: &apiv1.TaskError{Type: cmp.Or(e.Type, "Error"), Message: e.Message, Stack: e.Stack}}}
		case o.Release:
			r.Outcome = &apiv1.Report_Release{Release: true}
		default:
			value, err := h.value(ctx, namespace, o.Result, true)
			if err != nil {
				return nil, err
			}
			r.Outcome = &apiv1.Report_Result{Result: value}
		}
		work.Reports = append(work.Reports, r)
		size += r.SizeVT()
		if size > smallBody {
			break
		}
	}
	return work, nil
}
