package engine

import (
	"errors"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// Group commit. With nothing in flight a command leaves at once; behind others it leaves when as much waits as is
// on its way, or when they are back. Without the second half the pipeline's other place goes to whatever came a
// moment later: at 20,000 tasks/s on three nodes that share two processors, many small entries cost so much that the
// median latency was 320 ms; with it, 10 ms. There is no timer to tune: it would cost a lone chain of steps
// its latency and gain a loaded leader nothing.

// queue is requests in order of arrival. Their commands may be split over entries.
type queue struct {
	requests []*request
	head     int
}

func (q *queue) push(r *request) { q.requests = append(q.requests, r) }

func (q *queue) empty() bool { return q.head == len(q.requests) }

func (q *queue) rest() []*request { return q.requests[q.head:] }

func (q *queue) pop() {
	q.requests[q.head] = nil
	q.head++
	switch {
	case q.head == len(q.requests):
		q.requests, q.head = q.requests[:0], 0
	case q.head >= 1024 && q.head*2 >= len(q.requests):
		n := copy(q.requests, q.requests[q.head:])
		clear(q.requests[n:])
		q.requests, q.head = q.requests[:n], 0
	}
}

// entry is one log entry on its way, and whose commands it holds, in order.
type entry struct {
	data     []byte
	parts    []part
	commands int
	piece    bool          // pieces.go
	left     time.Duration // mono: when it was proposed
	alone    bool          // no other was on its way then
	outcome  *outcome      // what the log said, until the older ones are settled
}

type part struct {
	r *request
	n int
}

// outcome is what the log says about an entry.
type outcome struct {
	en  *entry
	res *fsm.Result
	err error
}

// proposeOpen proposes while there is something to propose and room in the pipeline.
func (e *Engine) proposeOpen() {
	for {
		if calm := e.sortLanes(); e.calmFlying() < e.cfg.Depth {
			if now := e.stamp(); (calm > 0 || e.due.wantsTick(now, len(e.flight))) && e.enoughWaits() {
				e.propose(now, e.fullEntry(), false)
				continue
			}
		}
		if wait, ok := e.untilPiece(); !ok || wait > 0 {
			return
		}
		e.propose(e.stamp(), e.fullPiece(), true)
	}
}

// propose sends off an entry with what the loud lanes have (a piece), or with what the others have.
func (e *Engine) propose(now stamp, full load, piece bool) {
	en := e.fill(now, full, piece)
	if en == nil {
		return
	}
	en.left, en.alone = e.mono(), len(e.flight) == 0
	if piece {
		e.pieces.flying++
	}
	e.flight = append(e.flight, en)
	e.proposed++
	e.due.stamped(now)
	e.stats.entries.Add(1)
	e.stats.commands.Add(uint64(en.commands))
	e.log.Propose(e.packer.Pack(en.data), func(res *fsm.Result, err error) { e.doneC <- outcome{en, res, err} })
}

// enoughWaits reports whether what waits is worth an entry of its own beside those that are in flight.
func (e *Engine) enoughWaits() bool {
	if e.calmFlying() == 0 {
		return true
	}
	for _, all := range e.lanes {
		for _, l := range all {
			if !l.loud && l.requests[l.head].next > 0 {
				return true // the rest of a request that is longer than an entry
			}
		}
	}
	flying := 0
	for _, en := range e.flight {
		if !en.piece {
			flying += en.commands
		}
	}
	all := e.waiting(false)
	full := e.fullEntry()
	return all.commands >= min(flying, full.commands) || all.bytes >= full.bytes
}

// fill makes the next entry; nil if all that waited was abandoned. Urgent commands go first.
// Submissions always have an eighth of a full entry: with strict priority a cluster whose workers keep
// every entry full would not take a submission, nor a retry of one, for as long as the backlog lasts.
func (e *Engine) fill(now stamp, full load, piece bool) *entry {
	en := &entry{data: make([]byte, 0, 16+min(e.waiting(piece).bytes, full.bytes)), piece: piece}
	en.data = now.append(en.data)

	first := full
	reports, submissions := e.next(urgent, piece), e.next(bulk, piece)
	if submissions != nil {
		first = load{full.commands - full.commands/8, full.bytes - full.bytes/8}
	}
	if piece && submissions != nil && (reports == nil || submissions.older(reports)) { // an eighth of a piece may not hold one
		e.drain(bulk, en, load{max(1, full.commands/8), full.bytes / 8})
	}
	e.drain(urgent, en, first)
	e.drain(bulk, en, full)
	e.drain(urgent, en, full)
	e.turn(reports)
	e.turn(submissions)
	submitted := 0
	for _, l := range e.left {
		if l.lane.class == bulk {
			submitted += l.load.commands
		}
	}
	e.inbox.proposed(e.left, e.meter.count(submitted, e.mono()))
	clear(e.left)
	e.left = e.left[:0]
	if en.commands == 0 && !e.due.wantsTick(now, len(e.flight)) {
		return nil
	}
	return en
}

// take copies as many of r's next commands as fit.
func take(r *request, en *entry, max load) (n, bytes int) {
	from := r.start()
	room := max.bytes - len(en.data)
	end := from
	for i := r.next; i < len(r.ends) && en.commands+n < max.commands; i++ {
		if r.ends[i]-from > room && en.commands+n > 0 {
			break
		}
		end = r.ends[i]
		n++
	}
	en.data = append(en.data, r.frames[from:end]...)
	r.next += n
	return n, end - from
}

// settle takes the outcome of an entry. Outcomes may arrive in any order (a log may use a goroutine
// for each); they are passed on in log order, so that nobody hears of a revoke before the grant.
func (e *Engine) settle(o outcome) error {
	if o.err == nil && o.res == nil {
		o.err = ErrOutcomeUnknown
	}
	if o.err != nil {
		e.flight = slices.DeleteFunc(e.flight, func(en *entry) bool { return en == o.en })
		return e.failed(o)
	}
	o.en.outcome = &o
	for len(e.flight) > 0 && e.flight[0].outcome != nil {
		en := e.flight[0]
		e.flight = slices.Delete(e.flight, 0, 1)
		e.settled++
		e.timed(en)
		e.applied(en, en.outcome.res)
	}
	e.answerReads()
	return nil
}

// applied passes a result on: first sessions that were opened, so that grants find them, then what
// goes to streams and waiters, then the answers.
func (e *Engine) applied(en *entry, res *fsm.Result) {
	at := 0
	for _, p := range en.parts {
		p.r.answer(res.Index, res.Answers[at:at+p.n])
		at += p.n
		if p.r.opens != nil && p.r.left == 0 {
			e.opened(p.r)
		}
	}
	e.distribute(res)
	for _, p := range en.parts {
		if p.r.left == 0 {
			finish(p.r, nil)
		}
	}
	e.closed(res.ClosedSessions) // last: a stream that ends has everything in its outbox
	e.due.set(res.NextDueMS, res.More)
}

// failed answers those whose commands were in an entry that did not come back. An entry that was
// certainly not appended leaves its requests untouched by the log, unless an earlier part was.
func (e *Engine) failed(o outcome) error {
	certain := errors.Is(o.err, ErrNotLeader)
	for _, p := range o.en.parts {
		if certain && p.r.answers == nil && p.r.next == p.n {
			finish(p.r, ErrNotLeader)
		} else {
			finish(p.r, ErrOutcomeUnknown)
		}
	}
	if certain {
		return ErrNotLeader
	}
	return ErrOutcomeUnknown
}

// finish settles a request once.
func finish(r *request, err error) {
	if to := r.reply; to != nil {
		r.reply = nil
		to.settle(r, err)
	}
}

// meter measures how fast submissions leave the queue.
type meter struct {
	since time.Duration
	n     int
	rate  float64
}

func (m *meter) count(n int, now time.Duration) float64 {
	const window = 250 * time.Millisecond
	m.n += n
	if d := now - m.since; d >= window {
		m.rate = float64(m.n) / d.Seconds()
		m.since, m.n = now, 0
	}
	return m.rate
}
