package stream

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Validate checks the batches of a command.
func Validate(batches []*fsmpb.StreamBatch) *refusal.Refusal {
	if len(batches) == 0 || len(batches) > MaxBatches {
		return refusal.New(refusal.CodeInvalid, "an append must have 1 to %d batches", MaxBatches)
	}
	size := 0
	for _, b := range batches {
		switch {
		case !dag.ValidName(b.GetName()):
			return refusal.New(refusal.CodeInvalid, "a stream's name has 1 to 255 characters of A-Z a-z 0-9 . _ / -")
		case b.SubStep != "" && !refusal.ValidName(b.SubStep):
			return refusal.New(refusal.CodeInvalid, "a sub-step's name has 1 to 255 bytes without control characters")
		case len(b.Values) == 0:
			return refusal.New(refusal.CodeInvalid, "a batch for stream %s has no values", b.Name)
		}
		size += len(b.Values)
	}
	if size > MaxAppendBytes {
		return refusal.New(refusal.CodeTooLarge, "the append has %d bytes, the limit is %d", size, MaxAppendBytes)
	}
	return nil
}

// Append stores all batches of a command, or none. Precondition: fence is a valid lease of ref.
func Append(t *txn.Tx, ref record.TaskRef, fence record.Fence, c *fsmpb.AppendStream) txn.Answer {
	if r := Validate(c.Batches); r != nil {
		return txn.Answer{Refusal: r}
	}
	j := t.Job(ref.Job)
	switch last := Appends(t, j, ref, fence); {
	case c.Sequence == 0:
		return txn.Reject(refusal.CodeInvalid, "the sequence of an attempt's appends starts at 1")
	case c.Sequence <= last:
		return txn.Answer{Job: j.ID, Duplicate: true}
	case c.Sequence > last+1:
		return txn.Reject(refusal.CodeConflict,
			"earlier values of this attempt are missing, as after a restore: the task must run again")
	}
	lineage := lineageOf(t, j)
	targets := targetsOf(t, lineage)
	batches := make([][]*fsmpb.StreamBatch, len(targets))
	for _, b := range c.Batches {
		i := 0
		if b.TopLevel {
			i = len(targets) - 1
		}
		batches[i] = append(batches[i], b)
	}
	for i, s := range targets {
		if r := s.checkRoom(batches[i], c.Overflow); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	// Two speculative attempts must not mix their values, so the first one to append wins.
	if tk := t.Task(j, ref); tk.Speculative.Session != 0 {
		lease.CancelOtherAttempt(t, ref, tk, fence)
		t.MarkTask(j, ref, tk)
	}
	for _, member := range lineage {
		member.Dirty = member.Dirty || !member.Streams
		member.Streams = true
	}
	t.Set(keyReceipt(ref), receipt{fence, c.Sequence}.encode())
	path := segmentOf(t, j, ref).path()
	entry := nextEntry(t, j, ref)
	for i, s := range targets {
		s.append(origin{path: s.path + path, fence: fence, entry: entry}, batches[i])
	}
	return txn.Answer{Job: j.ID, State: j.State}
}

// Appends returns how many commands of a running attempt have been stored.
func Appends(t *txn.Tx, j *job.Job, ref record.TaskRef, fence record.Fence) uint64 {
	if !j.Streams {
		return 0
	}
	t.Spend(txn.KeyCost)
	return StoredAppends(t, ref, fence)
}

// StoredAppends is Appends for any reader of the state.
func StoredAppends(state job.Reader, ref record.TaskRef, fence record.Fence) uint64 {
	if b := state.Get(keyReceipt(ref)); b != nil {
		if r := decodeReceipt(b); r.fence == fence {
			return r.sequence
		}
	}
	return 0
}

// RunEnded starts the count toward MaxRunBytes again, when a job or its function continues as new.
func RunEnded(t *txn.Tx, j *job.Job) {
	if h := j.StreamHeader(t); h.Last > h.EarlierRuns {
		h.EarlierRuns = h.Last
		h.RunBytes = 0
		t.Spend(2 * txn.KeyCost)
		t.Set(job.KeyStreamHeader(j.ID), h.Encode())
	}
}

// target is a job whose events an operation may change.
type target struct {
	job.StreamHeader
	t         *txn.Tx
	j         *job.Job
	path      string              // from j to the job of the operation
	charged   uint64              // the value of Bytes that j.Bytes includes
	withdrawn map[string][]uint64 // by stream: the batches that announce has yet to report
}

func open(t *txn.Tx, j *job.Job, path string) *target {
	t.Spend(txn.KeyCost)
	h := j.StreamHeader(t)
	return &target{StreamHeader: h, t: t, j: j, path: path, charged: h.Bytes, withdrawn: map[string][]uint64{}}
}

// save stores the header, and wakes the readers.
func (s *target) save() {
	s.t.Spend(2 * txn.KeyCost)
	s.t.Set(job.KeyStreamHeader(s.j.ID), s.Encode())
	s.t.Resize(s.j, int64(s.Bytes)-int64(s.charged))
	s.charged = s.Bytes
	s.t.MarkChanged(s.j)
}

func (s *target) event(n uint64) *event {
	b := s.t.MustGet(keyEvent(s.j.ID, n))
	s.t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	return decodeEvent(b)
}

func (s *target) put(n uint64, e *event) {
	b := e.encode()
	s.t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
	s.t.Set(keyEvent(s.j.ID, n), b)
}

func (s *target) add(e *event) {
	e.timeMS = s.t.Now
	s.Last++
	s.Bytes += e.size()
	s.put(s.Last, e)
}

func (s *target) head(path string) uint64 {
	s.t.Spend(txn.KeyCost)
	if b := s.t.Get(keyHead(s.j.ID, path)); b != nil {
		return decodeHead(b)
	}
	return 0
}

func (s *target) setHead(path string, n uint64) {
	s.t.Spend(txn.KeyCost)
	if n == 0 {
		s.t.Del(keyHead(s.j.ID, path))
		return
	}
	s.t.Set(keyHead(s.j.ID, path), record.EncodeCount(n))
}

func (s *target) checkRoom(batches []*fsmpb.StreamBatch, overflow bool) *refusal.Refusal {
	var size uint64
	for _, b := range batches {
		size += sizeOf(b.Values)
	}
	limit := uint64(MaxRunBytes)
	if overflow {
		limit = maxOverflowBytes
	}
	canExpire := s.Expired < s.EarlierRuns
	var r *refusal.Refusal
	switch {
	case size == 0:
		return nil
	case s.RunBytes+size > limit:
		r = refusal.New(refusal.CodeTooLarge,
			"the streams of job %s are full, at %d MiB in one run: continue as new earlier, or append references",
			s.j.ID, MaxRunBytes>>20)
	case s.Bytes+size > MaxBytes && !canExpire:
		r = refusal.New(refusal.CodeTooLarge,
			"the streams of job %s are full, because too many batches were withdrawn in one run", s.j.ID)
	default:
		return nil
	}
	r.Subcode = subcode.StreamFull
	return r
}

func (s *target) append(from origin, batches []*fsmpb.StreamBatch) {
	if len(batches) == 0 {
		return
	}
	head := s.head(from.path)
	for _, b := range batches {
		e := &event{previous: head, name: b.Name, values: b.Values, origin: from}
		e.saves = b.Saves
		e.subStep = b.SubStep
		e.owner = b.Owner
		s.add(e)
		s.RunBytes += e.size()
		head = s.Last
	}
	s.setHead(from.path, head)
	s.expire()
	s.save()
}

// maxExpiredBytes limits what one command expires. It is more than a command can add.
const maxExpiredBytes = 2 * MaxAppendBytes

// expire deletes the oldest events of earlier runs while the job has more than KeptBytes.
func (s *target) expire() {
	before := s.Bytes
	for s.Bytes > KeptBytes && s.Expired < s.EarlierRuns && before-s.Bytes < maxExpiredBytes {
		s.Expired++
		e := s.event(s.Expired)
		s.ExpiredMS = e.timeMS
		s.Bytes -= e.size()
		s.t.Spend(txn.KeyCost)
		s.t.Del(keyEvent(s.j.ID, s.Expired))
		if e.isBatch() && s.head(e.path) == s.Expired {
			s.setHead(e.path, 0)
		}
	}
}
