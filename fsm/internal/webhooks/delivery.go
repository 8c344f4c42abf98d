package webhooks

import (
	"fmt"
	"math"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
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
	// replayBatch limits the deliveries that one command examines to end their backoff.
	replayBatch = 200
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
	v.state = DeliveryState(d.Byte())
	v.attempts = d.U32()
	v.attemptsAtReplay = d.U32()
	v.createdMS = d.Int()
	v.startMS = d.Int()
	v.dueMS = d.Int()
	v.endedMS = d.Int()
	v.position = d.Uint()
	v.status = d.U32()
	v.err = d.Str()
	v.body = d.Bytes()
	d.End()
	return v
}

func loadDelivery(t *txn.Tx, ref record.DeliveryRef) *delivery {
	if b := t.Get(keyDelivery(ref)); b != nil {
		return decodeDelivery(ref, b)
	}
	return nil
}

// deliver creates a pending delivery of an event. It returns the zero reference if the endpoint has
// too many.
func deliver(t *txn.Tx, p *hookEndpoint, event string, job record.JobID, body []byte) record.DeliveryRef {
	memoryOf(t.Env).touch(p)
	if p.pending >= PendingMax {
		p.dropped++
		return record.DeliveryRef{}
	}
	d := &delivery{
		ref: record.DeliveryRef{Endpoint: p.id, Seq: t.NextSeq()}, event: event, job: job, createdMS: t.Now,
		startMS: t.Now, body: body,
	}
	addPending(t, p, d, t.Now)
	return d.ref
}

// addPending makes a delivery PENDING with a due time. Precondition: the delivery is new, or
// removePending or removeEnded has been called.
func addPending(t *txn.Tx, p *hookEndpoint, d *delivery, due int64) {
	d.state = DeliveryPending
	d.dueMS = due
	d.endedMS = 0
	d.position = 0
	t.Set(keyDelivery(d.ref), d.encode())
	t.Set(keyDue(d.ref, due), nil)
	p.pending++
	memoryOf(t.Env).touch(p)
	t.Result.Webhooks = true
}

// removePending reverses addPending.
func removePending(t *txn.Tx, p *hookEndpoint, d *delivery) {
	t.Del(keyDue(d.ref, d.dueMS))
	p.pending--
	d.dueMS = 0
	memoryOf(t.Env).touch(p)
}

// addEnded ends a delivery in state s, and deletes the oldest ended ones beyond EndedMax.
// Precondition: removePending has been called.
func addEnded(t *txn.Tx, p *hookEndpoint, d *delivery, s DeliveryState) {
	d.state = s
	d.endedMS = t.Now
	d.position = p.tail
	p.tail++
	p.ended++
	t.Set(keyDelivery(d.ref), d.encode())
	t.Set(keyEnded(p.id, d.position), record.BigEndian.AppendUint64(nil, d.ref.Seq))
	for p.ended > EndedMax {
		seq := oldestEnded(t, p)
		t.Del(keyEnded(p.id, p.head))
		t.Del(keyDelivery(record.DeliveryRef{Endpoint: p.id, Seq: seq}))
		p.head++
		p.ended--
	}
	memoryOf(t.Env).touch(p)
}

// oldestEnded advances p.head to the oldest ended delivery and returns its sequence number.
// Replayed deliveries leave gaps in the list, possibly long ones, so it seeks instead of probing
// each position. Precondition: there is an ended delivery.
func oldestEnded(t *txn.Tx, p *hookEndpoint) (seq uint64) {
	if b := t.Get(keyEnded(p.id, p.head)); b != nil {
		return record.BigEndian.Uint64(b)
	}
	t.Ascend(keyEnded(p.id, p.head), keyEnded(p.id, p.tail), 1, func(k, b []byte) {
		p.head, seq = parseEnded(k), record.BigEndian.Uint64(b)
	})
	return seq
}

// removeEnded reverses addEnded.
func removeEnded(t *txn.Tx, p *hookEndpoint, d *delivery) {
	t.Del(keyEnded(p.id, d.position))
	p.ended--
	memoryOf(t.Env).touch(p)
}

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

// statusGone is the HTTP status with which a receiver asks for no more deliveries.
const statusGone = 410

// ReportDelivery records the outcome of an attempt: the delivery succeeds, is scheduled for a
// retry, or fails permanently. The leader that made the attempt proposes it. Status 410 also
// disables the endpoint, whose other deliveries stay pending.
//
// Refusals: STALE (the attempt was already reported, or the delivery has ended or was deleted).
func ReportDelivery(t *txn.Tx, c *fsmpb.ReportDelivery) txn.Answer {
	p := memoryOf(t.Env).byID[c.GetDelivery().GetEndpoint()]
	d := loadDelivery(t, deliveryRefOf(c.Delivery))
	isPending := p != nil && d != nil && d.state == DeliveryPending
	if !isPending || c.Attempt != d.attempts+1 {
		return txn.Reject(refusal.CodeStale, "this attempt was already reported, or the delivery has finished")
	}
	removePending(t, p, d)
	d.attempts++
	d.status, d.err = c.Status, refusal.Truncate(c.Error, deliveryErrorMax)
	p.lastStatus = d.status
	p.lastError = d.err
	p.lastMS = t.Now
	if c.Status >= 200 && c.Status < 300 {
		d.err, p.lastError = "", ""
		p.delivered++
		p.notBefore = 0
		t.Counters().Deliveries++
		addEnded(t, p, d, DeliveryDelivered)
		return txn.Answer{}
	}
	t.Counters().DeliveryFailures++
	if c.Status == statusGone {
		p.disabled = fmt.Sprintf("it answered 410 Gone at %s", Stamp(t.Wall))
		p.failed++
		addEnded(t, p, d, DeliveryFailed)
		return txn.Answer{}
	}
	if after := min(c.RetryAfterMs, retryAfterMaxMS); after > 0 {
		p.notBefore = max(p.notBefore, t.Now+after)
	}
	if next := d.retryMS(t.Now, c.RetryAfterMs); next > 0 {
		addPending(t, p, d, next)
		return txn.Answer{}
	}
	p.failed++
	addEnded(t, p, d, DeliveryFailed)
	return txn.Answer{}
}

// ReplayDelivery sends deliveries again, for Client.ReplayDelivery: either one delivery in any
// state, an endpoint's failed deliveries, of which at most 1,000 are kept, or those in backoff. Each
// keeps its ID, becomes due at once, and restarts its backoff.
//
// Refusals: NOT_FOUND, CONFLICT (the endpoint is disabled).
func ReplayDelivery(t *txn.Tx, c *fsmpb.ReplayDelivery) txn.Answer {
	p := memoryOf(t.Env).byName[c.Namespace][c.Endpoint]
	if c.Delivery != nil {
		p = memoryOf(t.Env).byID[c.Delivery.Endpoint]
	}
	switch {
	case p == nil || p.namespace != c.Namespace:
		return txn.Answer{Refusal: noEndpoint(c.Namespace, c.Endpoint)}
	case p.disabled != "":
		return txn.Reject(refusal.CodeConflict, "the endpoint %q is disabled (%s): resume it first", p.name, p.disabled)
	case c.InBackoffAfter != nil && t.Since(meta.VersionBulk):
		return replayInBackoff(t, p, *c.InBackoffAfter)
	case c.Delivery == nil:
		return replayFailed(t, p, t.Clock().Elapsed(c.SinceMs))
	}
	d := loadDelivery(t, deliveryRefOf(c.Delivery))
	if d == nil {
		return txn.Reject(refusal.CodeNotFound,
			"there is no such delivery: `fanfold webhook delivery list ENDPOINT` lists the last %d finished deliveries and all pending ones",
			EndedMax)
	}
	replay(t, p, d)
	return txn.Answer{Delivery: d.ref, Count: 1}
}

func replayFailed(t *txn.Tx, p *hookEndpoint, since int64) txn.Answer {
	var failed []*delivery
	t.Ascend(keyEnded(p.id, p.head), keyEnded(p.id, p.tail), 0, func(_, b []byte) { // at most EndedMax
		if d := loadDelivery(t, record.DeliveryRef{Endpoint: p.id, Seq: record.BigEndian.Uint64(b)}); d.state == DeliveryFailed && d.createdMS >= since {
			failed = append(failed, d)
		}
	})
	for _, d := range failed {
		replay(t, p, d)
	}
	return txn.Answer{Count: uint32(len(failed))}
}

// replayInBackoff examines a batch of deliveries after a sequence number. If there may be more, the
// answer names the last one.
func replayInBackoff(t *txn.Tx, p *hookEndpoint, after uint64) (a txn.Answer) {
	low := append(keyDelivery(record.DeliveryRef{Endpoint: p.id, Seq: after}), 0)
	high := append(keyDelivery(record.DeliveryRef{Endpoint: p.id, Seq: math.MaxUint64}), 0)
	var batch []record.DeliveryRef
	t.Ascend(low, high, replayBatch, func(k, _ []byte) {
		batch = append(batch, record.DeliveryRef{Endpoint: p.id, Seq: record.BigEndian.Uint64(k[len(k)-8:])})
	})
	for _, ref := range batch {
		t.Spend(3 * txn.KeyCost)
		if d := loadDelivery(t, ref); d.state == DeliveryPending && max(d.dueMS, p.notBefore) > t.Now {
			replay(t, p, d)
			a.Count++
		}
	}
	if len(batch) == replayBatch {
		a.Delivery = batch[len(batch)-1]
		return a
	}
	p.notBefore = 0 // a Retry-After header would still hold them all back
	memoryOf(t.Env).touch(p)
	t.Result.Webhooks = true
	return a
}

func replay(t *txn.Tx, p *hookEndpoint, d *delivery) {
	if d.state == DeliveryPending {
		removePending(t, p, d)
	} else {
		removeEnded(t, p, d)
	}
	d.attemptsAtReplay, d.startMS = d.attempts, t.Now
	addPending(t, p, d, t.Now)
}
