package engine

import (
	"errors"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// Group commit. With no entry in flight, a command is proposed at once. Otherwise it waits until as
// many commands are queued as are in flight, or until those are applied. Without that rule, the
// second pipeline slot goes to whichever command arrives next: at 20,000 tasks/s on three nodes
// that share two processors, the many small entries raised the median latency from 10 ms to 320 ms.
// There is no batching timer, which would slow a lone chain of steps and gain a loaded leader
// nothing.

// queue holds requests in order of arrival. A request's commands may be split over entries.
type queue struct {
	requests []*request
	head     int
}

func (q *queue) push(r *request) { q.requests = append(q.requests, r) }

func (q *queue) pushFront(r *request) { q.requests = slices.Insert(q.requests, q.head, r) }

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

// entry is a log entry in flight, with the requests whose commands it holds, in order.
type entry struct {
	data       []byte
	parts      []part
	commands   int
	throttled  bool          // it holds the work of noisy namespaces (throttle.go)
	proposedAt time.Duration // by mono
	alone      bool          // no other entry was in flight then
	outcome    *outcome      // kept until all older entries are settled
}

// part is a run of n commands that an entry has from one request.
type part struct {
	r *request
	n int
}

// outcome is the log's result for an entry.
type outcome struct {
	en  *entry
	res *fsm.Result
	err error
}

// proposeReady proposes entries while there is work and the pipeline has room.
func (e *Engine) proposeReady() {
	for {
		if quiet := e.classifyLanes(); e.quietInFlight() < e.cfg.Depth {
			if now := e.stamp(); (quiet > 0 || e.wantsTick(now)) && e.enoughQueued() {
				e.propose(now, e.entryLimit(), false)
				continue
			}
		}
		if wait, ok := e.untilThrottled(); !ok || wait > 0 {
			return
		}
		e.propose(e.stamp(), e.throttledLimit(), true)
	}
}

// propose proposes one entry, filled from the noisy lanes if throttled is set and from the others
// if not.
func (e *Engine) propose(now stamp, full load, throttled bool) {
	en := e.fill(now, full, throttled)
	if en != nil {
		e.proposeEntry(en, now)
	}
}

func (e *Engine) proposeEntry(en *entry, now stamp) {
	en.proposedAt, en.alone = e.mono(), len(e.inFlight) == 0
	if en.throttled {
		e.throttle.inFlight++
	}
	e.inFlight = append(e.inFlight, en)
	e.proposed++
	e.due.stamped(now)
	e.stats.entries.Add(1)
	e.stats.commands.Add(uint64(en.commands))
	e.log.Propose(e.packer.Pack(en.data), func(res *fsm.Result, err error) { e.doneC <- outcome{en, res, err} })
}

// enoughQueued reports whether the queued commands justify another entry beside those in flight.
func (e *Engine) enoughQueued() bool {
	if e.quietInFlight() == 0 {
		return true
	}
	for _, all := range e.lanes {
		for _, l := range all {
			if !l.noisy && l.requests[l.head].next > 0 {
				return true // the rest of a request that is longer than an entry
			}
		}
	}
	inFlight := 0
	for _, en := range e.inFlight {
		if !en.throttled {
			inFlight += en.commands
		}
	}
	all := e.waiting(false)
	full := e.entryLimit()
	return all.commands >= min(inFlight, full.commands) || all.bytes >= full.bytes
}

// fill builds the next entry, or returns nil if all queued requests were abandoned. Urgent commands
// go first, but submissions always get an eighth of the entry. With strict priority, a cluster
// whose workers fill every entry would accept no submission, nor a retry of one, until its backlog
// was gone.
func (e *Engine) fill(now stamp, full load, throttled bool) *entry {
	en := &entry{data: make([]byte, 0, 16+min(e.waiting(throttled).bytes, full.bytes)), throttled: throttled}
	en.data = now.append(en.data)

	first := full
	reports, submissions := e.firstLane(urgent, throttled), e.firstLane(bulk, throttled)
	if submissions != nil {
		first = load{full.commands - full.commands/8, full.bytes - full.bytes/8}
	}
	// An eighth of a throttled entry may be too small for one submission, so the older request goes
	// first.
	if throttled && submissions != nil && (reports == nil || submissions.older(reports)) {
		e.drain(bulk, en, load{max(1, full.commands/8), full.bytes / 8})
	}
	e.drain(urgent, en, first)
	e.drain(bulk, en, full)
	e.drain(urgent, en, full)
	e.rotate(reports)
	e.rotate(submissions)
	submitted := 0
	for _, l := range e.dequeued {
		if l.lane.class == bulk {
			submitted += l.load.commands
		}
	}
	e.inbox.proposed(e.dequeued, e.meter.count(submitted, e.mono()))
	clear(e.dequeued)
	e.dequeued = e.dequeued[:0]
	if en.commands == 0 && !e.wantsTick(now) {
		return nil
	}
	return en
}

// take copies as many of r's remaining commands into en as fit.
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

// settle handles the outcome of an entry. Outcomes may arrive in any order, because a log may use a
// goroutine for each. They are processed in log order, so that a worker never gets a revocation
// before its grant.
func (e *Engine) settle(o outcome) error {
	if o.err == nil && o.res == nil {
		o.err = ErrOutcomeUnknown
	}
	if o.err != nil {
		e.inFlight = slices.DeleteFunc(e.inFlight, func(en *entry) bool { return en == o.en })
		return e.failed(o)
	}
	o.en.outcome = &o
	if err := e.endSuspension(); err != nil { // before the caller of FinishUpgrade or ResumeCluster is answered
		return err
	}
	for len(e.inFlight) > 0 && e.inFlight[0].outcome != nil {
		en := e.inFlight[0]
		e.inFlight = slices.Delete(e.inFlight, 0, 1)
		e.settled++
		e.recordLatency(en)
		e.applied(en, en.outcome.res)
	}
	e.answerReads()
	return nil
}

// applied distributes a result. It first registers new sessions, so that their grants find them,
// then notifies streams and waiters, and then answers the requests.
func (e *Engine) applied(en *entry, res *fsm.Result) {
	at := 0
	for _, p := range en.parts {
		p.r.answer(res.Index, res.Answers[at:at+p.n])
		at += p.n
		if p.r.opens != nil && p.r.unanswered == 0 {
			e.opened(p.r)
		}
	}
	e.distribute(res)
	for _, p := range en.parts {
		if p.r.unanswered == 0 {
			finish(p.r, nil)
		}
	}
	e.closed(res.ClosedSessions) // last, so that an ending stream has everything in its outbox
	e.due.set(res.NextDueMS, res.More)
}

// failed fails the requests of an entry that was not applied. A request gets ErrNotLeader only if
// the entry was certainly not appended and no earlier entry held a part of the request.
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

// rateMeter measures how many submissions leave the queue per second.
type rateMeter struct {
	since time.Duration
	n     int
	rate  float64
}

func (m *rateMeter) count(n int, now time.Duration) float64 {
	const window = 250 * time.Millisecond
	m.n += n
	if d := now - m.since; d >= window {
		m.rate = float64(m.n) / d.Seconds()
		m.since, m.n = now, 0
	}
	return m.rate
}
