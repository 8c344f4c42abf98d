package worker

import (
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Tasks that take microseconds finish long before the next ones arrive from the leader, so slots
// sit idle and each log entry carries only a few results. A worker with short tasks therefore
// prefetches: it requests more tasks than it has slots, and queues them locally. It derives the
// number for each queue from measured durations, and promptly releases tasks that get stuck behind
// a slow one. RabbitMQ and Celery leave this number to the user.

const (
	prefetchAhead   = 10 * time.Millisecond // how much work to prefetch
	prefetchShort   = 5 * time.Millisecond  // longer tasks are not prefetched
	prefetchHold    = 50 * time.Millisecond // a task that has waited this long is released
	prefetchPause   = time.Second           // prefetch is then halved for this long, doubling each time,
	prefetchPauseTo = time.Minute           // up to this
	prefetchReset   = 10                    // the doubling resets after this many pauses' time without a release
	prefetchBytes   = 4 << 20               // total size of prefetched inputs
	prefetchSample  = 16                    // minimum tasks per measurement
)

// lane is the worker's state for one queue. Its fields are guarded by session.mu.
type lane struct {
	queue   string
	slots   int
	limit   int // upper limit of asked
	busy    int // attempts that hold a slot
	stuck   int // attempts whose handlers are stuck
	lent    int // functions that have lent their slots during a journal write
	waiting []*Attempt
	// resuming holds the functions whose writes are answered, and that wait for a slot.
	resuming []*journalWrite
	timer    *time.Timer // fires when the longest wait is overdue; nil before first use

	asked   int  // the prefetch count requested from the leader
	changed bool // asked must be sent
	sent    bool // a count has been sent in this session
	pause   time.Duration
	until   time.Time // the end of the pause
	ceiling int       // upper limit of asked during the pause

	// The current measurement: the number, total duration and total input size of finished
	// attempts, and whether all slots were busy at some point.
	n     int
	took  time.Duration
	bytes int
	full  bool
}

// take gives a slot to an attempt.
func (l *lane) take(a *Attempt) {
	a.hasSlot = true
	if a.batch != nil {
		a.size = a.batch.bytes()
	} else if a.function.Load() == nil {
		a.size = len(a.msg.Input)
	}
	l.busy++
	l.full = l.full || l.busy+l.lent >= l.slots
}

// adapt ends a measurement and updates the prefetch count. It reports whether the leader must be
// told.
func (l *lane) adapt(now time.Time) bool {
	want, full := l.want(), l.full
	l.n = 0
	l.took = 0
	l.bytes = 0
	l.full = false
	if now.Before(l.until) {
		want = min(want, l.ceiling)
	}
	switch {
	case want > l.asked && !full: // no backlog
		return false
	case want > l.asked/2 && want < l.asked*2: // too small a change for a log entry
		return false
	case want == l.asked:
		return false
	}
	l.asked = want
	l.changed = true
	return true
}

// want returns the prefetch count that suits the measured tasks.
func (l *lane) want() int {
	mean := max(l.took/time.Duration(l.n), time.Microsecond)
	if mean > prefetchShort {
		return 0
	}
	want := min(l.limit, int(prefetchAhead/mean)*l.slots)
	if size := l.bytes / l.n; size > 0 {
		want = min(want, prefetchBytes/size)
	}
	if want < l.slots/4 {
		return 0
	}
	return want
}

// suspend turns prefetching off until a measurement finds short tasks again, and halves it for an
// exponentially growing pause. Tasks also become overdue when none is slow, because the worker has
// fewer CPUs than slots. Turning it off for the whole pause would cost most of the throughput then.
func (l *lane) suspend() {
	if l.asked > 0 { // otherwise the tasks were already on their way
		l.ceiling = l.asked / 2
	}
	l.asked = 0
	l.changed = true
	now := time.Now()
	if now.Before(l.until) {
		return
	}
	if now.Sub(l.until) > prefetchReset*l.pause {
		l.pause = 0
	}
	l.pause = min(max(2*l.pause, prefetchPause), prefetchPauseTo)
	l.until = now.Add(l.pause)
}

// takePrefetch adds the changed prefetch counts to m. Precondition: mu is held.
func (sc *scheduler) takePrefetch(m *apiv1.WorkRequest) {
	for _, l := range sc.lanes {
		if l.changed && !sc.session.shutdown.draining {
			l.changed = false
			l.sent = true
			m.Prefetch = append(m.Prefetch, &apiv1.QueueSlots{Queue: l.queue, Slots: uint32(l.asked)})
		}
	}
}

// resetPrefetch prepares for a new stream. A resumed session sends its counts again, because they
// may have been lost with the old stream. A new session starts at zero. Precondition: mu is held.
func (sc *scheduler) resetPrefetch(resumed bool) {
	for _, l := range sc.lanes {
		if resumed {
			l.changed = l.changed || l.sent
		} else {
			l.asked = 0
			l.changed = false
			l.sent = false
		}
	}
}
