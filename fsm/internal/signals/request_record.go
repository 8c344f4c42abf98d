package signals

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// RequestState is the state of a request. The numbers are stored.
type RequestState uint8

const (
	RequestPending    RequestState = 0
	RequestReplied    RequestState = 1
	RequestRejected   RequestState = 2
	RequestUnanswered RequestState = 3 // consumed by a run that ended without replying
	RequestDropped    RequestState = 4 // never consumed
)

func (s RequestState) String() string {
	return [...]string{"PENDING", "REPLIED", "REJECTED", "UNANSWERED", "DROPPED"}[s]
}

// Request is the record of a request.
type Request struct {
	Namespace string
	State     RequestState
	// Job has consumed the request. Until then it is the job that the request was sent to, or zero
	// for a subject.
	Job       record.JobID
	Value     []byte // the reply, or the details of a rejection
	ErrorType string // of a rejection
	Reason    string // the message of a rejection, or why there is no reply

	consumed bool
	place    uint64         // Invariant: nonzero exactly while Job lists the request as unanswered
	until    int64          // Invariant: nonzero exactly if there is an outcome, which is deleted then
	waiter   record.TaskRef // the function that waits for the outcome; zero if none
	account  uint32         // the queue in whose usage Value counts; 0 if none
}

func (q *Request) encode() []byte {
	e := record.NewEncoder(len(q.Namespace) + len(q.Value) + len(q.ErrorType) + len(q.Reason) + 96)
	e.Str(q.Namespace)
	e.Byte(byte(q.State))
	e.Raw(q.Job[:])
	e.Bytes(q.Value)
	e.Str(q.ErrorType)
	e.Str(q.Reason)
	e.Bool(q.consumed)
	e.Uint(q.place)
	e.Int(q.until)
	if !q.waiter.Job.IsZero() || q.account != 0 {
		e.Raw(record.AppendRef(nil, q.waiter))
	}
	if q.account != 0 {
		e.Uint(uint64(q.account))
	}
	return e
}

func decodeRequest(b []byte) *Request {
	d := record.NewDecoder("request", b)
	q := &Request{Namespace: d.Str(), State: RequestState(d.Byte())}
	copy(q.Job[:], d.Raw(len(q.Job)))
	q.Value, q.ErrorType, q.Reason = bytes.Clone(d.Some()), d.Str(), d.Str()
	q.consumed, q.place, q.until = d.Bool(), d.Uint(), d.Int()
	if len(d.Rest) > 0 {
		q.waiter, _ = record.ParseRef(d.Raw(record.RefBytes))
	}
	if len(d.Rest) > 0 {
		q.account = d.U32()
	}
	d.Bad = d.Bad || q.State > RequestDropped
	d.End()
	return q
}

func encodeUnanswered(list fifo) []byte {
	e := record.NewEncoder(16)
	list.encode(&e)
	return e
}

func decodeUnanswered(b []byte) fifo {
	d := record.NewDecoder("unanswered requests", b)
	list := decodeFifo(d)
	d.End()
	return list
}

func keyRequest(id record.KeyHash) []byte { return hashKey(record.TagRequest, id) }

func prefixAllQueuedRequests() []byte { return append(record.NewKey(record.TagSignalBuffer), 'r') }

func prefixQueuedRequests(queue uint64) []byte {
	return record.BigEndian.AppendUint64(prefixAllQueuedRequests(), queue)
}

// keyQueuedRequest returns the key that marks a buffered signal as a request. It lets a job's end
// find the requests without reading the signals, and moves with the queue to an entity's next job.
func keyQueuedRequest(queue, seq uint64) []byte { return keyAt(prefixQueuedRequests(queue), seq) }

func keyUnanswered(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 'u') }

func prefixUnanswered(id record.JobID) []byte {
	return append(record.KeyData(id, record.PartInbox), 'v')
}

// Request returns a request of a namespace, or ErrNotFound.
func (v View) Request(namespace string, id record.KeyHash) (q *Request, err error) {
	defer record.Catch(&err)
	if b := v.Disk.Get(keyRequest(id)); b != nil {
		if q = decodeRequest(b); q.Namespace == namespace {
			return q, nil
		}
	}
	return nil, job.ErrNotFound
}

// checkUnanswered verifies the list of the requests that a job has consumed and not answered.
func (c Checker) checkUnanswered(j *job.Job) {
	disk, prefix := c.Machine.Stored(), prefixUnanswered(j.ID)
	var list fifo
	if b := disk.Get(keyUnanswered(j.ID)); b != nil {
		list = decodeUnanswered(b)
	}
	if got := c.scanFifo(prefix); got != list || (got.count > 0 && j.State.Ended()) {
		c.Bad("job %s is %s, has the unanswered requests %+v, and says %+v", j.ID, j.State, got, list)
	}
	disk.Scan(prefix, record.PrefixEnd(prefix), func(k, v []byte) bool {
		id := record.KeyHash(v)
		c.expected().requests[id]++
		if b := disk.Get(keyRequest(id)); b == nil || decodeRequest(b).Job != j.ID || decodeRequest(b).place != seqOf(k) {
			c.Bad("job %s lists the request %x as unanswered, which does not refer to it", j.ID, id)
		}
		return true
	})
}

// checkQueuedRequests verifies that the requests in a queue of a job's inbox are marked.
func (c Checker) checkQueuedRequests(j *job.Job, q *queue) {
	disk := c.Machine.Stored()
	disk.Scan(q.prefix(), record.PrefixEnd(q.prefix()), func(k, v []byte) bool {
		id := decodeSignal(bytes.Clone(v)).request
		if id == (record.KeyHash{}) {
			return true
		}
		c.expected().requests[id]++
		c.expected().queuedRequests++
		if j.State.Ended() || !bytes.Equal(disk.Get(keyQueuedRequest(q.id, seqOf(k))), id[:]) {
			c.Bad("job %s is %s and has the request %x, which nothing will drop", j.ID, j.State, id)
		}
		return true
	})
}

// checkRequests verifies that each pending request is listed exactly once, and no other.
func (c Checker) checkRequests() {
	e := c.expected()
	if n := c.scanFifo(prefixAllQueuedRequests()).count; n != e.queuedRequests {
		c.Bad("%d buffered signals are marked as requests, and %d are", n, e.queuedRequests)
	}
	pending, stored := 0, map[uint32]uint64{}
	c.Machine.Stored().Scan([]byte{record.TagRequest}, []byte{record.TagRequest + 1}, func(k, v []byte) bool {
		id, q, want := record.KeyHash(k[1:]), decodeRequest(v), 0
		if q.State == RequestPending {
			want = 1
		} else {
			c.Timers[string(record.KeyTimer(q.until, record.TimerRequest, record.TaskRef{Job: record.JobID(id)}))] = true
		}
		pending += want
		stored[q.account] += uint64(len(q.Value))
		if e.requests[id] != want {
			c.Bad("the request %x is %s, and is listed %d times", id, q.State, e.requests[id])
		}
		return true
	})
	for _, q := range c.Machine.AllQueues()[1:] {
		if q.ReplyBytes != stored[q.ID] {
			c.Bad("queue %s has %d bytes of replies and says %d", q.Name, stored[q.ID], q.ReplyBytes)
		}
	}
	if pending != len(e.requests) {
		c.Bad("%d requests are pending, and %d are listed", pending, len(e.requests))
	}
}
