package httpapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"unicode/utf8"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	leasesMax = 20_000 // in one request: twice the slots that a worker may have
	// largeInputsMax ends a poll's response once its large inputs total this many bytes.
	largeInputsMax = 16 << 20
	// minIdempotencyKey is the length below which a poll's key is too easy to guess, and is ignored.
	minIdempotencyKey = 16
)

type pollRequest struct {
	Session   uint64            `json:"session,string"`
	Namespace string            `json:"namespace"`
	Worker    string            `json:"worker"`
	Version   string            `json:"version"`
	Tasks     []string          `json:"tasks"`
	Queues    map[string]uint32 `json:"queues"`
	Slots     uint32            `json:"slots"`
	Strict    bool              `json:"strict"`
	Isolate   bool              `json:"isolate"`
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
	Exclusive bool              `json:"exclusive,omitempty"`
	Outcome   *jobFailure       `json:"outcome,omitempty"`

	AtMostOnce bool `json:"atMostOnce,omitempty"`
}

func checkLeases(n int) error {
	if n > leasesMax {
		return invalid("%d leases in one request; the maximum is %d", n, leasesMax)
	}
	return nil
}

type idempotencyKeyOfPoll struct{}

// withIdempotencyKey passes the header Idempotency-Key to poll. It is a header and not a field,
// because earlier releases reject unknown fields.
func withIdempotencyKey(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := r.Header.Get("Idempotency-Key"); len(key) >= minIdempotencyKey {
			r = r.WithContext(context.WithValue(r.Context(), idempotencyKeyOfPoll{}, key))
		}
		next.ServeHTTP(w, r)
	})
}

// nonce returns the value by which a repeated first poll finds the session that it has opened, or
// nil if it has no key. A poll that describes another worker gets another nonce.
func (q *pollRequest) nonce(ctx context.Context) []byte {
	key := ctx.Value(idempotencyKeyOfPoll{})
	if key == nil {
		return nil
	}
	h := sha256.New()
	_ = json.NewEncoder(h).Encode([]any{ // strings always encode
		key, q.Namespace, q.Worker, slices.Sorted(slices.Values(q.Tasks)), slices.Sorted(maps.Keys(q.Queues)),
	})
	return h.Sum(nil)[:16]
}

func (h *handler) poll(ctx context.Context, q *pollRequest) (*pollResponse, error) {
	if err := checkLeases(len(q.Running)); err != nil {
		return nil, err
	}
	running, held := indexLeases(q.Running)
	hello := &apiv1.Hello{Session: q.Session, Namespace: q.Namespace, Worker: q.Worker, Version: q.Version, TtlMs: q.TTLMS, Held: held, Nonce: q.nonce(ctx)}
	hello.Slots, hello.Strict, hello.Isolate = q.Slots, q.Strict, q.Isolate
	for _, name := range q.Tasks {
		hello.Kinds = append(hello.Kinds, &apiv1.TaskKind{Name: name})
	}
	for _, name := range slices.Sorted(maps.Keys(q.Queues)) {
		hello.Queues = append(hello.Queues, &apiv1.QueueSlots{Queue: name, Slots: q.Queues[name]})
	}
	// A cancellation does not end the wait, or a worker that ignores it would poll in a tight loop.
	res, err := h.api.PollWork(ctx, &apiv1.PollWorkRequest{Hello: hello, Revoked: held, WaitMs: q.WaitMS, Supervised: true})
	if err != nil {
		return nil, err
	}
	welcome := res.Welcome
	out := &pollResponse{Session: welcome.Session, HeartbeatMS: welcome.HeartbeatMs, Tasks: []task{}, Cancel: []lease{}}
	for _, f := range welcome.Drop {
		out.Cancel = running.take(out.Cancel, f)
	}
	for _, r := range res.Revokes {
		out.Cancel = running.take(out.Cancel, r.Fence)
	}
	large := 0
	for _, a := range res.Assignments {
		if a.Large {
			if large > largeInputsMax {
				continue // the next poll returns it again, if it is still leased
			}
			input, err := h.api.LoadValue(ctx, &apiv1.ReadValueRequest{Id: a.Job, Namespace: q.Namespace, What: &apiv1.ReadValueRequest_Task{Task: a.Task}})
			if err != nil {
				if infoOf(err).Code == "OVERLOADED" {
					large = largeInputsMax + 1
					// If this fails too, the attempt has one delivery fewer left.
					_, _ = h.api.SendWork(ctx, &apiv1.SendWorkRequest{
						Session: welcome.Session, Namespace: q.Namespace, Withheld: []*apiv1.Fence{a.Fence},
					})
				}
				continue
			}
			a.Input, large = input, large+len(input)
		}
		// The main API accepts such inputs, and a strict parser would reject the whole response.
		if !utf8.Valid(a.Input) {
			a.Input = bytes.ToValidUTF8(a.Input, []byte("\uFFFD"))
		}
		out.Tasks = append(out.Tasks, task{
			Lease: leaseOf(a), Task: a.Kind, Input: a.Input, Job: a.Job, Queue: a.Queue, Attempt: a.Attempt, Key: idempotencyKey(a),
			TimeoutMS: a.TimeoutMs, Headers: a.Headers, Exclusive: welcome.MarksOverlap && !a.MayOverlap, Outcome: failureOf(a.Outcome),
			AtMostOnce: a.AtMostOnce,
		})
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
	Finished  []lease `json:"finished"`
	Drain     bool    `json:"drain"`
	Stopped   bool    `json:"stopped"`
	Close     bool    `json:"close"`

	Progress []progress `json:"progress"`
}

type progress struct {
	Lease lease  `json:"lease"`
	Done  uint64 `json:"done"`
	Total uint64 `json:"total"`
	Note  string `json:"note"`
}

type heartbeatResponse struct {
	Cancel []lease `json:"cancel"`
}

func (h *handler) heartbeat(ctx context.Context, q *heartbeatRequest) (*heartbeatResponse, error) {
	if err := checkLeases(max(len(q.Running), len(q.Progress), len(q.Finished))); err != nil {
		return nil, err
	}
	running, held := indexLeases(q.Running)
	work := &apiv1.WorkRequest{Heartbeat: true, Drain: q.Drain || q.Stopped, Stopped: q.Stopped, Goodbye: q.Close}
	for _, f := range held { // for tasks with a heartbeat timeout
		work.Progress = append(work.Progress, &apiv1.Progress{Fence: f})
	}
	for _, l := range q.Finished {
		work.Finished = append(work.Finished, &apiv1.Finished{Fence: l.fence(), Task: l.task()})
	}
	for _, p := range q.Progress { // the last entry of an attempt counts
		if p.Lease == (lease{}) {
			return nil, invalid("each entry of progress needs a lease")
		}
		work.Progress = append(work.Progress,
			&apiv1.Progress{Fence: p.Lease.fence(), Done: p.Done, Total: p.Total, Note: p.Note})
	}
	res, err := h.api.SendWork(ctx, &apiv1.SendWorkRequest{Session: q.Session, Namespace: q.Namespace, Work: work, Held: held})
	if err != nil {
		return nil, err
	}
	out := &heartbeatResponse{Cancel: []lease{}}
	for _, r := range res.Revokes {
		out.Cancel = running.take(out.Cancel, r.Fence)
	}
	return out, nil
}
