package job

import (
	"iter"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Place lets a step go ahead of newer jobs in the queues that serve started jobs first. The step
// inherits it from the work that made it runnable. The zero value means none: the step joins the
// back of its queue. lease/place.go has the rules.
//
// Invariant: while the step has entries in a lane, Taken does not change. If it is set, neither do
// Seq, Queue and Level.
type Place struct {
	Seq   uint64 // the sequence number with which the job, or its ancestor, joined Queue
	Queue uint32
	Hops  uint8 // how often it was passed on
	// Level orders the tasks that share a place, highest first. It counts the started jobs among
	// the step's job and its ancestors. Without it, all children of one step would start before
	// the first of them continues.
	Level   uint8
	Started bool // Level counts the step's own job
	Taken   bool // the step was enqueued with this place, which it can do only once
	// Others has a pair like Queue and Seq for each other queue that the job has joined, the most
	// recently used first. It is packed into a string, so that a Place can be copied and compared.
	// It is empty before meta.VersionSharedOrder.
	Others string
}

const (
	// maxOtherQueues limits Place.Others, since a job may visit a queue for each host.
	maxOtherQueues = 8
	otherBytes     = 4 + 8
)

// Exists reports whether p is a place.
func (p Place) Exists() bool { return p.Seq != 0 }

// all yields each queue in which p has a sequence number, and that number.
func (p Place) all() iter.Seq2[uint32, uint64] {
	return func(yield func(uint32, uint64) bool) {
		if !p.Exists() || !yield(p.Queue, p.Seq) {
			return
		}
		for pair := range slices.Chunk([]byte(p.Others), otherBytes) {
			if !yield(record.BigEndian.Uint32(pair), record.BigEndian.Uint64(pair[4:])) {
				return
			}
		}
	}
}

// SeqIn returns the sequence number of p in a queue, or 0 if the job has not joined that queue.
func (p Place) SeqIn(queue uint32) uint64 {
	if p.Queue == queue {
		return p.Seq
	}
	for q, seq := range p.all() {
		if q == queue {
			return seq
		}
	}
	return 0
}

// MoveTo returns p with the given Queue and Seq. It keeps the other queues, as far as they fit.
func (p Place) MoveTo(queue uint32, seq uint64) Place {
	moved := p
	moved.Queue = queue
	moved.Seq = seq
	moved.Others = ""
	return moved.Merge(p)
}

// Merge returns p with those queues of o that it lacks, as far as they fit. p must exist.
func (p Place) Merge(o Place) Place {
	for queue, seq := range o.all() {
		if p.SeqIn(queue) == 0 && len(p.Others) < maxOtherQueues*otherBytes {
			pair := record.BigEndian.AppendUint32(make([]byte, 0, otherBytes), queue)
			p.Others += string(record.BigEndian.AppendUint64(pair, seq))
		}
	}
	return p
}

// Related reports whether p and o stem from the same place. They do not if either has been sent to
// the back since, because that gives it new numbers in all queues.
func (p Place) Related(o Place) bool {
	if p.Exists() && p.Seq == o.Seq {
		return true
	}
	for queue, seq := range o.all() {
		if p.SeqIn(queue) == seq {
			return true
		}
	}
	return false
}

// SetPlace changes the place of a step.
func (j *Job) SetPlace(step uint32, p Place) {
	if s := &j.Steps[step]; s.Place != p {
		s.Place = p
		j.Touch(step)
	}
}

// The flags that end a stored place.
const (
	placeTaken     = 1
	placeHasOthers = 2 // Others follows
)

func (p *Place) encode(e *record.Encoder) {
	e.Uint(p.Seq)
	e.Uint(uint64(p.Queue))
	e.Byte(p.Hops)
	e.Byte(p.Level)
	e.Bool(p.Started)
	var flags byte
	if p.Taken {
		flags = placeTaken
	}
	if p.Others == "" {
		e.Byte(flags)
		return
	}
	e.Byte(flags | placeHasOthers)
	e.Str(p.Others)
}

func decodePlace(d *record.Decoder) Place {
	p := Place{Seq: d.Uint(), Queue: d.U32(), Hops: d.Byte(), Level: d.Byte(), Started: d.Bool()}
	flags := d.Byte()
	p.Taken = flags&placeTaken != 0
	if flags&placeHasOthers != 0 {
		p.Others = d.Str()
		d.Bad = d.Bad || len(p.Others)%otherBytes != 0
	}
	return p
}
