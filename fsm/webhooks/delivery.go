package webhooks

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// A delivery is an event that has to be sent to an endpoint. It is stored by the same log entry in
// which the event happens, so no event is lost and none is sent that did not happen. The leader
// sends the deliveries that are due and reports each attempt with ReportDelivery. A crash between
// sending and reporting repeats the attempt, so delivery is at least once, always with the same ID.

const (
	// PendingMax limits the pending deliveries of an endpoint. Beyond it, new events are dropped
	// and counted, because a receiver that is down must not keep jobs from ending.
	PendingMax = 100_000
	// EndedMax is how many ended deliveries an endpoint keeps for inspection and replay.
	EndedMax = 1000
	// GiveUpMS is how long a delivery is retried: three days.
	GiveUpMS = 3 * 24 * 3_600_000
	// retryAfterMaxMS limits the delay that a receiver can request with Retry-After.
	retryAfterMaxMS = 24 * 3_600_000
	// deliveryErrorMax is the length, in bytes, to which the error of an attempt is truncated.
	deliveryErrorMax = 1 << 10
)

// backoffMS lists the delays after successive failed attempts, as Standard Webhooks recommends
// them. The last delay repeats until GiveUpMS, when a final attempt is made.
var backoffMS = []int64{
	5_000, 5 * 60_000, 30 * 60_000, 2 * 3_600_000, 5 * 3_600_000, 10 * 3_600_000, 14 * 3_600_000, 20 * 3_600_000, 24 * 3_600_000,
}

// DeliveryState is the state of a delivery. The numbers are stored: never change or reuse one.
type DeliveryState uint8

// The states of a delivery.
const (
	DeliveryPending   DeliveryState = 1 // waits for its first or next attempt
	DeliveryDelivered DeliveryState = 2 // the receiver has answered 2xx
	DeliveryFailed    DeliveryState = 3 // no more attempts will be made
)

// String returns the name that users see.
func (s DeliveryState) String() string {
	if s < 1 || s > 3 {
		return ""
	}
	return [...]string{"PENDING", "DELIVERED", "FAILED"}[s-1]
}

// ParseDeliveryState is the inverse of DeliveryState.String.
func ParseDeliveryState(text string) (DeliveryState, bool) {
	for s := DeliveryPending; s <= DeliveryFailed; s++ {
		if s.String() == text {
			return s, true
		}
	}
	return 0, false
}

func deliveryRefOf(p *fsmpb.DeliveryRef) record.DeliveryRef {
	return record.DeliveryRef{Endpoint: p.GetEndpoint(), Seq: p.GetSeq()}
}

// delivery is the record of one event for one endpoint.
type delivery struct {
	ref              record.DeliveryRef // stored in the key
	event            string
	job              record.JobID // zero for a test event
	state            DeliveryState
	attempts         uint32 // attempts that were reported
	attemptsAtReplay uint32 // the value of attempts at the last replay
	createdMS        int64
	startMS          int64 // time of creation or last replay, from which GiveUpMS counts
	dueMS            int64 // while PENDING: time of the next attempt
	endedMS          int64
	position         uint64 // once ended: its position in the endpoint's list of ended deliveries
	status           uint32
	err              string
	body             []byte
}

func (d *delivery) encode() []byte {
	e := record.NewEncoder(96 + len(d.body) + len(d.err))
	e.Str(d.event)
	e.Raw(d.job[:])
	e.Byte(byte(d.state))
	e.Uint(uint64(d.attempts))
	e.Uint(uint64(d.attemptsAtReplay))
	e.Int(d.createdMS)
	e.Int(d.startMS)
	e.Int(d.dueMS)
	e.Int(d.endedMS)
	e.Uint(d.position)
	e.Uint(uint64(d.status))
	e.Str(d.err)
	e.Bytes(d.body)
	return e
}

func decodeDelivery(ref record.DeliveryRef, b []byte) *delivery {
	d := record.NewDecoder("delivery", b)
	v := &delivery{ref: ref, event: d.Str()}
	copy(v.job[:], d.Raw(len(v.job)))
	v.state, v.attempts, v.attemptsAtReplay = DeliveryState(d.Byte()), d.U32(), d.U32()
	v.createdMS, v.startMS, v.dueMS, v.endedMS = d.Int(), d.Int(), d.Int(), d.Int()
	v.position, v.status, v.err, v.body = d.Uint(), d.U32(), d.Str(), d.Bytes()
	d.End()
	return v
}

func (t Tx) delivery(ref record.DeliveryRef) *delivery {
	if b := t.Get(keyDelivery(ref)); b != nil {
		return decodeDelivery(ref, b)
	}
	return nil
}

// deliver creates a pending delivery of an event. It returns the zero reference if the endpoint has
// too many.
func (t Tx) deliver(p *hookEndpoint, event string, job record.JobID, body []byte) record.DeliveryRef {
	t.hooks().touch(p)
	if p.pending >= PendingMax {
		p.dropped++
		return record.DeliveryRef{}
	}
	d := &delivery{ref: record.DeliveryRef{Endpoint: p.id, Seq: t.NextSeq()}, event: event, job: job, createdMS: t.Now, startMS: t.Now, body: body}
	t.addPending(p, d, t.Now)
	return d.ref
}

// addPending makes a delivery PENDING with a due time. Precondition: the delivery is new, or
// removePending or removeEnded has been called.
func (t Tx) addPending(p *hookEndpoint, d *delivery, due int64) {
	d.state, d.dueMS, d.endedMS, d.position = DeliveryPending, due, 0, 0
	t.Set(keyDelivery(d.ref), d.encode())
	t.Set(keyDue(d.ref, due), nil)
	p.pending++
	t.hooks().touch(p)
	t.Result.Webhooks = true
}

// removePending reverses addPending.
func (t Tx) removePending(p *hookEndpoint, d *delivery) {
	t.Del(keyDue(d.ref, d.dueMS))
	p.pending--
	d.dueMS = 0
	t.hooks().touch(p)
}

// addEnded ends a delivery in state s, and deletes the oldest ended ones beyond EndedMax.
// Precondition: removePending has been called.
func (t Tx) addEnded(p *hookEndpoint, d *delivery, s DeliveryState) {
	d.state, d.endedMS, d.position = s, t.Now, p.tail
	p.tail++
	p.ended++
	t.Set(keyDelivery(d.ref), d.encode())
	t.Set(keyEnded(p.id, d.position), record.BigEndian.AppendUint64(nil, d.ref.Seq))
	for p.ended > EndedMax {
		seq := t.oldestEnded(p)
		t.Del(keyEnded(p.id, p.head))
		t.Del(keyDelivery(record.DeliveryRef{Endpoint: p.id, Seq: seq}))
		p.head++
		p.ended--
	}
	t.hooks().touch(p)
}

// oldestEnded advances p.head to the oldest ended delivery and returns its sequence number.
// Replayed deliveries leave gaps in the list, possibly long ones, so it seeks instead of probing
// each position. Precondition: there is an ended delivery.
func (t Tx) oldestEnded(p *hookEndpoint) (seq uint64) {
	if b := t.Get(keyEnded(p.id, p.head)); b != nil {
		return record.BigEndian.Uint64(b)
	}
	t.Ascend(keyEnded(p.id, p.head), keyEnded(p.id, p.tail), 1, func(k, b []byte) {
		p.head, seq = parseEnded(k), record.BigEndian.Uint64(b)
	})
	return seq
}

// removeEnded reverses addEnded.
func (t Tx) removeEnded(p *hookEndpoint, d *delivery) {
	t.Del(keyEnded(p.id, d.position))
	p.ended--
	t.hooks().touch(p)
}

// JobEnded creates a delivery for each endpoint that subscribes to the end of a job.
func (t Tx) JobEnded(j *kernel.Job) {
	all := t.hooks().ordered[j.Namespace]
	if len(all) == 0 {
		return
	}
	event := map[record.JobState]string{record.JobSuccess: EventJobSuccess, record.JobFailure: EventJobFailure, record.JobCanceled: EventJobCanceled}[j.State]
	var body []byte
	for _, p := range all {
		if !p.wants(event, j.Plan.Graph.Name) {
			continue
		}
		if body == nil {
			data := eventData{
				Job: j.ID.String(), Namespace: j.Namespace, Workflow: j.Plan.Graph.Name, State: j.State.String(), Key: j.Key,
				Created: Stamp(t.Clock().Shown(j.CreatedMS)), Finished: Stamp(t.Clock().Shown(j.FinishedMS)), CancelReason: j.CancelReason(),
			}
			if j.State == record.JobFailure && j.Failed {
				data.Error = errorOf(j, j.FailedAt, t.failure(j.FailedAt))
			}
			body = eventBody(event, t.Wall, data)
		}
		t.deliver(p, event, j.ID, body)
	}
}

// failure returns the error with which task at failed its job.
func (t Tx) failure(at record.TaskRef) *fsmpb.Error {
	b := t.Get(record.KeyAttempt(at, kernel.StepErrorNumber))
	if tk := t.Task(t.Job(at.Job), at); b == nil && tk != nil {
		b = t.Get(record.KeyAttempt(at, tk.Tries))
	}
	if b == nil {
		return nil
	}
	return kernel.DecodeAttempt(b).Err
}

// TaskDead creates a delivery for each endpoint that subscribes to the death of a task. The job
// itself may continue.
func (t Tx) TaskDead(j *kernel.Job, ref record.TaskRef, tk *kernel.Task, e *fsmpb.Error) {
	var body []byte
	for _, p := range t.hooks().ordered[j.Namespace] {
		if !p.wants(EventTaskDead, j.Plan.Graph.Name) {
			continue
		}
		if body == nil {
			body = eventBody(EventTaskDead, t.Wall, eventData{
				Job: j.ID.String(), Namespace: j.Namespace, Workflow: j.Plan.Graph.Name, State: record.TaskDead.String(), Key: j.Key,
				Task: j.Plan.Steps[ref.Step].Step.Task, Attempts: tk.Attempts, Crashes: tk.Crashes, Error: errorOf(j, ref, e),
			})
		}
		t.deliver(p, EventTaskDead, j.ID, body)
	}
}

// eventData is the payload of an event. It omits the job's result to keep messages small; a
// receiver can fetch that by the job's ID.
type eventData struct {
	Job          string      `json:"job,omitempty"`
	Namespace    string      `json:"namespace"`
	Workflow     string      `json:"workflow,omitempty"`
	State        string      `json:"state,omitempty"`
	Key          string      `json:"key,omitempty"`
	Task         string      `json:"task,omitempty"`
	Attempts     uint32      `json:"attempts,omitempty"`
	Crashes      uint32      `json:"crashes,omitempty"`
	Created      string      `json:"created,omitempty"`
	Finished     string      `json:"finished,omitempty"`
	CancelReason string      `json:"cancel_reason,omitempty"`
	Error        *eventError `json:"error,omitempty"`
	Endpoint     string      `json:"endpoint,omitempty"`
}

type eventError struct {
	Type    string `json:"type"`
	Message string `json:"message"`
	Step    string `json:"step"`
	Shard   uint64 `json:"shard,omitempty"`
}

func errorOf(j *kernel.Job, at record.TaskRef, e *fsmpb.Error) *eventError {
	step := j.Plan.Graph.Step(dag.StepID(at.Step)).Name
	return &eventError{Type: e.GetType(), Message: e.GetMessage(), Step: step, Shard: at.Shard}
}

// eventBody returns the request body in the format of Standard Webhooks: type, timestamp and data.
// It is the same on every replica, because encoding/json writes struct fields in declaration order.
func eventBody(event string, wallMS int64, data eventData) []byte {
	b, err := json.Marshal(struct {
		Type      string    `json:"type"`
		Timestamp string    `json:"timestamp"`
		Data      eventData `json:"data"`
	}{event, Stamp(wallMS), data})
	record.Must(err)
	return b
}

// Stamp formats a time in Unix milliseconds as an RFC 3339 timestamp in UTC.
func Stamp(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// retryMS returns the time of the next attempt after one that failed at time now, or 0 to give up.
// The delay has a jitter of ±10%, so that deliveries that failed together are not retried together.
// Precondition: d.attempts includes the failed attempt.
func (d *delivery) retryMS(now, retryAfter int64) int64 {
	end := d.startMS + GiveUpMS
	if now >= end {
		return 0
	}
	wait := backoffMS[min(int(d.attempts-d.attemptsAtReplay), len(backoffMS))-1]
	mix := (d.ref.Seq + uint64(d.attempts)) * 0x9e3779b97f4a7c15 >> 32
	wait += wait/10*int64(mix%2001)/1000 - wait/10
	return min(max(now+wait, now+min(retryAfter, retryAfterMaxMS)), end)
}

// DeliveryID returns the value of the header webhook-id, which is the same for every attempt of a
// delivery. It includes the cluster's ID, because a receiver may serve several clusters.
func DeliveryID(cluster string, r record.DeliveryRef) string {
	return fmt.Sprintf("msg_%.8s_%x_%x", cluster+"00000000", r.Endpoint, r.Seq)
}

// ParseDeliveryID is the inverse of DeliveryID.
func ParseDeliveryID(id string) (r record.DeliveryRef, ok bool) {
	var cluster string
	n, err := fmt.Sscanf(id, "msg_%8s_%x_%x", &cluster, &r.Endpoint, &r.Seq)
	return r, err == nil && n == 3 && DeliveryID(cluster, r) == id
}
