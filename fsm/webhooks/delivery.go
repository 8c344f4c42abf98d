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

// A delivery is an event on its way to an endpoint. It is written in the entry in which the event happened,
// so none is forgotten and none is made up; the leader sends what is due (cluster/egress.go) and reports
// each attempt. A crash between the two repeats the attempt: at least once, under one id.

const (
	// PendingMax bounds the deliveries of an endpoint that are not over. Above it new events are not
	// delivered, and counted as dropped: a job must not fail to end because a receiver is down.
	PendingMax = 100_000
	// EndedMax is how many ended deliveries of an endpoint are kept, to be looked at and replayed.
	EndedMax = 1000
	// GiveUpMS is how long a delivery is tried: three days.
	GiveUpMS = 3 * 24 * 3_600_000
	// retryAfterMaxMS bounds what a receiver may ask for.
	retryAfterMaxMS = 24 * 3_600_000
	// deliveryErrorMax bounds the text of a failed attempt.
	deliveryErrorMax = 1 << 10
)

// backoffMS are the waits after each failed attempt, those that Standard Webhooks recommends. The last one
// goes on until GiveUpMS, when there is one more attempt.
var backoffMS = []int64{
	5_000, 5 * 60_000, 30 * 60_000, 2 * 3_600_000, 5 * 3_600_000, 10 * 3_600_000, 14 * 3_600_000, 20 * 3_600_000, 24 * 3_600_000,
}

// DeliveryState is where a delivery stands. The numbers are on disk: append only.
type DeliveryState uint8

const (
	DeliveryPending   DeliveryState = 1 // it will be sent, or sent again
	DeliveryDelivered DeliveryState = 2 // the receiver has answered 2xx
	DeliveryFailed    DeliveryState = 3 // given up
)

func (s DeliveryState) String() string {
	if s < 1 || s > 3 {
		return ""
	}
	return [...]string{"PENDING", "DELIVERED", "FAILED"}[s-1]
}

// ParseDeliveryState reads what String wrote.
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
	ref       record.DeliveryRef // in the key
	event     string
	job       record.JobID // zero for a test
	state     DeliveryState
	attempts  uint32 // that were reported
	base      uint32 // of these, before the last replay
	createdMS int64
	startMS   int64 // when it was made, or replayed: giving up counts from here
	dueMS     int64 // PENDING: of the next attempt
	endedMS   int64
	place     uint64 // ended: its number in the order of ends
	status    uint32
	err       string
	body      []byte
}

func (d *delivery) encode() []byte {
	e := record.NewEncoder(96 + len(d.body) + len(d.err))
	e.Str(d.event)
	e.Raw(d.job[:])
	e.Byte(byte(d.state))
	e.Uint(uint64(d.attempts))
	e.Uint(uint64(d.base))
	e.Int(d.createdMS)
	e.Int(d.startMS)
	e.Int(d.dueMS)
	e.Int(d.endedMS)
	e.Uint(d.place)
	e.Uint(uint64(d.status))
	e.Str(d.err)
	e.Bytes(d.body)
	return e
}

func decodeDelivery(ref record.DeliveryRef, b []byte) *delivery {
	d := record.NewDecoder("delivery", b)
	v := &delivery{ref: ref, event: d.Str()}
	copy(v.job[:], d.Raw(len(v.job)))
	v.state, v.attempts, v.base = DeliveryState(d.Byte()), d.U32(), d.U32()
	v.createdMS, v.startMS, v.dueMS, v.endedMS = d.Int(), d.Int(), d.Int(), d.Int()
	v.place, v.status, v.err, v.body = d.Uint(), d.U32(), d.Str(), d.Bytes()
	d.End()
	return v
}

func (t Tx) delivery(ref record.DeliveryRef) *delivery {
	if b := t.Get(keyDelivery(ref)); b != nil {
		return decodeDelivery(ref, b)
	}
	return nil
}

// deliver writes a delivery of an event to an endpoint.
func (t Tx) deliver(p *hookEndpoint, event string, job record.JobID, body []byte) record.DeliveryRef {
	t.hooks().touch(p)
	if p.pending >= PendingMax {
		p.dropped++
		return record.DeliveryRef{}
	}
	d := &delivery{ref: record.DeliveryRef{Endpoint: p.id, Seq: t.NextSeq()}, event: event, job: job, createdMS: t.Now, startMS: t.Now, body: body}
	t.await(p, d, t.Now)
	return d.ref
}

// await makes a delivery PENDING, due at a time. Precondition: it is not ended, or leaveEnded was called.
func (t Tx) await(p *hookEndpoint, d *delivery, due int64) {
	d.state, d.dueMS, d.endedMS, d.place = DeliveryPending, due, 0, 0
	t.Set(keyDelivery(d.ref), d.encode())
	t.Set(keyDue(d.ref, due), nil)
	p.pending++
	t.hooks().touch(p)
	t.Result.Webhooks = true
}

// leavePending undoes await.
func (t Tx) leavePending(p *hookEndpoint, d *delivery) {
	t.Del(keyDue(d.ref, d.dueMS))
	p.pending--
	d.dueMS = 0
	t.hooks().touch(p)
}

// conclude ends a delivery. The oldest that ended goes when too many are kept. Precondition: leavePending was called.
func (t Tx) conclude(p *hookEndpoint, d *delivery, s DeliveryState) {
	d.state, d.endedMS, d.place = s, t.Now, p.tail
	p.tail++
	p.ended++
	t.Set(keyDelivery(d.ref), d.encode())
	t.Set(keyEnded(p.id, d.place), record.BigEndian.AppendUint64(nil, d.ref.Seq))
	for p.ended > EndedMax {
		seq := t.oldestEnded(p)
		t.Del(keyEnded(p.id, p.head))
		t.Del(keyDelivery(record.DeliveryRef{Endpoint: p.id, Seq: seq}))
		p.head++
		p.ended--
	}
	t.hooks().touch(p)
}

// oldestEnded moves the head to the oldest delivery that has ended. Those that were replayed leave gaps in the
// order, and years of replays long ones: they are not walked through place by place. Precondition: there is one.
func (t Tx) oldestEnded(p *hookEndpoint) (seq uint64) {
	if b := t.Get(keyEnded(p.id, p.head)); b != nil {
		return record.BigEndian.Uint64(b)
	}
	t.Ascend(keyEnded(p.id, p.head), keyEnded(p.id, p.tail), 1, func(k, b []byte) {
		p.head, seq = parseEnded(k), record.BigEndian.Uint64(b)
	})
	return seq
}

// leaveEnded undoes conclude.
func (t Tx) leaveEnded(p *hookEndpoint, d *delivery) {
	t.Del(keyEnded(p.id, d.place))
	p.ended--
	t.hooks().touch(p)
}

// JobEnded delivers the end of a job.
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

// failure is the error of the task that ended its job.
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

// TaskDead delivers the death of a task: the job may go on without it.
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

// eventData is what an event tells. It names the job and does not carry its result: who needs that reads it
// by the id, and a message stays small.
type eventData struct {
	Job          string     `json:"job,omitempty"`
	Namespace    string     `json:"namespace"`
	Workflow     string     `json:"workflow,omitempty"`
	State        string     `json:"state,omitempty"`
	Key          string     `json:"key,omitempty"`
	Task         string     `json:"task,omitempty"`
	Attempts     uint32     `json:"attempts,omitempty"`
	Crashes      uint32     `json:"crashes,omitempty"`
	Created      string     `json:"created,omitempty"`
	Finished     string     `json:"finished,omitempty"`
	CancelReason string     `json:"cancel_reason,omitempty"`
	Error        *eventFail `json:"error,omitempty"`
	Endpoint     string     `json:"endpoint,omitempty"`
}

type eventFail struct {
	Type    string `json:"type"`
	Message string `json:"message"`
	Step    string `json:"step"`
	Shard   uint64 `json:"shard,omitempty"`
}

func errorOf(j *kernel.Job, at record.TaskRef, e *fsmpb.Error) *eventFail {
	step := j.Plan.Graph.Step(dag.StepID(at.Step)).Name
	return &eventFail{Type: e.GetType(), Message: e.GetMessage(), Step: step, Shard: at.Shard}
}

// eventBody writes what is posted: type, timestamp and data, as Standard Webhooks has it. encoding/json
// writes a struct's fields in their order, so every replica writes the same bytes.
func eventBody(event string, wallMS int64, data eventData) []byte {
	b, err := json.Marshal(struct {
		Type      string    `json:"type"`
		Timestamp string    `json:"timestamp"`
		Data      eventData `json:"data"`
	}{event, Stamp(wallMS), data})
	record.Must(err)
	return b
}

func Stamp(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// retryMS is when an attempt that failed at a time is repeated; 0 = never again. Precondition: the failed
// attempt is counted. Waits vary by a tenth, so that what failed together does not come back together.
func (d *delivery) retryMS(now, retryAfter int64) int64 {
	end := d.startMS + GiveUpMS
	if now >= end {
		return 0
	}
	wait := backoffMS[min(int(d.attempts-d.base), len(backoffMS))-1]
	mix := (d.ref.Seq + uint64(d.attempts)) * 0x9e3779b97f4a7c15 >> 32
	wait += wait/10*int64(mix%2001)/1000 - wait/10
	return min(max(now+wait, now+min(retryAfter, retryAfterMaxMS)), end)
}

// DeliveryID is a delivery's name to the outside, the header webhook-id: the same in every attempt. It names
// the cluster too, because a receiver may listen to several.
func DeliveryID(cluster string, r record.DeliveryRef) string {
	return fmt.Sprintf("msg_%.8s_%x_%x", cluster+"00000000", r.Endpoint, r.Seq)
}

// ParseDeliveryID reads what DeliveryID wrote.
func ParseDeliveryID(id string) (r record.DeliveryRef, ok bool) {
	var cluster string
	n, err := fmt.Sscanf(id, "msg_%8s_%x_%x", &cluster, &r.Endpoint, &r.Seq)
	return r, err == nil && n == 3 && DeliveryID(cluster, r) == id
}
