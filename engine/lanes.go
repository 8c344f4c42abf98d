package engine

import (
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// lane is the queue of one namespace in one class. Each lane gets a share of every entry, so that
// no namespace waits behind another's backlog.
type lane struct {
	namespace string
	class     class
	waiting   load // admitted and in no entry yet; guarded by the inbox's lock
	noisy     bool // the lane is throttled; the loop sets it under the inbox's lock

	queue // owned by the loop
}

// older reports whether l's first request has waited longer than that of another lane.
func (l *lane) older(than *lane) bool {
	return l.requests[l.head].receivedAt < than.requests[than.head].receivedAt
}

type laneKey struct{}

// For attributes the calls that use the returned context to a namespace, for commands that name
// none, such as uploads. It affects only the order of service.
func For(ctx context.Context, namespace string) context.Context {
	return context.WithValue(ctx, laneKey{}, namespace)
}

// laneOf returns the namespace that a command's work is attributed to, or "" for the cluster.
func laneOf(ctx context.Context, c *fsmpb.Command) string {
	switch k := c.Kind.(type) {
	case *fsmpb.Command_SubmitJob:
		return k.SubmitJob.Namespace
	case *fsmpb.Command_SendSignal:
		return k.SendSignal.Namespace
	case *fsmpb.Command_ReceiveWebhook:
		return k.ReceiveWebhook.Namespace
	}
	namespace, _ := ctx.Value(laneKey{}).(string)
	return namespace
}

// dequeued is the load that has moved from a lane into an entry.
type dequeued struct {
	lane *lane
	load load
}

// senders tracks whether more than one namespace is sending.
type senders struct {
	last  string        // the most recent sender
	until time.Duration // several are active until then, by mono
}

// senderActiveFor is how long a namespace counts as active after it has sent something.
const senderActiveFor = time.Second

// heard records a request of a namespace.
func (n *senders) heard(namespace string, now time.Duration) {
	if namespace == "" || namespace == n.last {
		return
	}
	if n.last != "" {
		n.until = now + senderActiveFor
	}
	n.last = namespace
}

// sharedEntry divides the size limit of an entry while several namespaces are sending. Each waits
// for the others' entries in flight, and a large entry takes long.
const sharedEntry = 4

// entryLimit returns the current capacity of an entry.
func (e *Engine) entryLimit() load {
	full := load{e.cfg.EntryCommands, e.cfg.EntryBytes}
	if e.mono() < e.senders.until {
		full.bytes /= sharedEntry
	}
	return full
}

// arrived adds a request to its lane.
func (e *Engine) arrived(r *request) {
	r.receivedAt = e.mono()
	e.senders.heard(r.namespace, r.receivedAt)
	e.throttle.volumes.Heard(r.namespace, r.units, r.receivedAt)
	if l := r.lane; l.empty() {
		e.lanes[l.class] = append(e.lanes[l.class], l)
	}
	if r.resumes {
		r.lane.pushFront(r)
	} else {
		r.lane.push(r)
	}
}

// drain moves commands of a class into an entry up to max, which only a first command may exceed.
// The share that one lane leaves unused goes to the others.
func (e *Engine) drain(c class, en *entry, max load) {
	for before := -1; en.commands != before && len(e.lanes[c]) > 0; {
		before = en.commands
		all := e.lanes[c]
		more := all[:0]
		sharing := 0
		for _, l := range all {
			if l.noisy == en.throttled {
				sharing++
			}
		}
		for _, l := range all {
			if l.noisy == en.throttled {
				e.serve(l, en, share(en, max, sharing))
				sharing--
			}
			if !l.empty() {
				more = append(more, l)
			}
		}
		clear(all[len(more):])
		e.lanes[c] = more
	}
}

// share returns the limit for one of n lanes that share the room between en and max.
func share(en *entry, max load, n int) load {
	return load{en.commands + (max.commands-en.commands+n-1)/n, len(en.data) + (max.bytes-len(en.data))/n}
}

// firstLane returns the noisy or quiet lane of a class that is served first, or nil.
func (e *Engine) firstLane(c class, noisy bool) *lane {
	for _, l := range e.lanes[c] {
		if l.noisy == noisy {
			return l
		}
	}
	return nil
}

// waiting returns the queued load of the noisy lanes, or of the quiet ones.
func (e *Engine) waiting(noisy bool) load {
	all, ofNoisy := e.inbox.waitingIn(e.lanes)
	if noisy {
		return ofNoisy
	}
	return all.add(-ofNoisy.commands, -ofNoisy.bytes)
}

// rotate moves the lane that was served first to the end, if it is not empty.
func (e *Engine) rotate(first *lane) {
	if first == nil {
		return
	}
	all := e.lanes[first.class]
	if at := slices.Index(all, first); at >= 0 {
		copy(all[at:], all[at+1:])
		all[len(all)-1] = first
	}
}

// serve moves commands from a lane into an entry up to max.
func (e *Engine) serve(l *lane, en *entry, max load) {
	for !l.empty() {
		r := l.requests[l.head]
		if r.next == 0 && r.abandoned.Load() {
			e.dequeued = append(e.dequeued, dequeued{l, load{len(r.ends), len(r.frames)}})
			finish(r, ErrNotLeader)
			l.pop()
			continue
		}
		n, bytes := take(r, en, max)
		if n == 0 {
			return
		}
		var dropped load
		if r.oneEntry {
			dropped = r.dropRest()
		}
		e.dequeued = append(e.dequeued, dequeued{l, dropped.add(n, bytes)})
		en.commands += n
		en.parts = append(en.parts, part{r, n})
		if r.next == len(r.ends) {
			l.pop()
		}
	}
}
