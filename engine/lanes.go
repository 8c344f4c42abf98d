package engine

import (
	"context"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// lane is what one namespace has waiting in a class. Each has its share of an entry, so that nobody waits behind all that another
// namespace sends.
type lane struct {
	namespace string
	class     class
	waiting   load // the inbox's: admitted, and in no entry yet
	loud      bool // it is served in pieces; the loop sets it, under the inbox's lock

	queue // the loop's
}

// older reports whether what is next in l has waited longer than what is next in another.
func (l *lane) older(than *lane) bool { return l.requests[l.head].came < than.requests[than.head].came }

type laneKey struct{}

// For says whose work the calls with this context are where their commands do not, as of an upload. It decides only in which order they are served.
func For(ctx context.Context, namespace string) context.Context {
	return context.WithValue(ctx, laneKey{}, namespace)
}

// laneOf says for which namespace a command brings work in; "": for none, or the cluster.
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

// left is what has left a lane for an entry.
type left struct {
	lane *lane
	load load
}

// neighbours remembers whether more than one namespace sends.
type neighbours struct {
	last  string        // who has sent last
	until time.Duration // mono: as long they count as several
}

// apart is how long a namespace counts as there after it has sent something.
const apart = time.Second

// heard notes who has sent something.
func (n *neighbours) heard(namespace string, now time.Duration) {
	if namespace == "" || namespace == n.last {
		return
	}
	if n.last != "" {
		n.until = now + apart
	}
	n.last = namespace
}

// sharedEntry is what part of its bytes an entry has while several namespaces send: each waits for the entries that the others have on
// their way, and a large one takes long.
const sharedEntry = 4

// fullEntry is how much goes into an entry.
func (e *Engine) fullEntry() load {
	full := load{e.cfg.EntryCommands, e.cfg.EntryBytes}
	if e.mono() < e.neighbours.until {
		full.bytes /= sharedEntry
	}
	return full
}

// arrived puts a request where its lane waits for its turn.
func (e *Engine) arrived(r *request) {
	r.came = e.mono()
	e.neighbours.heard(r.namespace, r.came)
	e.pieces.volumes.Heard(r.namespace, r.units, r.came)
	if l := r.lane; l.empty() {
		e.lanes[l.class] = append(e.lanes[l.class], l)
	}
	r.lane.push(r)
}

// drain moves commands of a class into an entry up to max, which a first command may exceed. What one lane leaves of its share the
// others have.
func (e *Engine) drain(c class, en *entry, max load) {
	for before := -1; en.commands != before && len(e.lanes[c]) > 0; {
		before = en.commands
		all := e.lanes[c]
		more := all[:0]
		sharing := 0
		for _, l := range all {
			if l.loud == en.piece {
				sharing++
			}
		}
		for _, l := range all {
			if l.loud == en.piece {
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

// share is how far one of n lanes may fill an entry that may be filled up to max.
func share(en *entry, max load, n int) load {
	return load{en.commands + (max.commands-en.commands+n-1)/n, len(en.data) + (max.bytes-len(en.data))/n}
}

// next is the lane of a class that goes first; nil: there is none.
func (e *Engine) next(c class, loud bool) *lane {
	for _, l := range e.lanes[c] {
		if l.loud == loud {
			return l
		}
	}
	return nil
}

// waiting is what the loud lanes have, or the others.
func (e *Engine) waiting(loud bool) load {
	all, ofLoud := e.inbox.waitingIn(e.lanes)
	if loud {
		return ofLoud
	}
	return all.add(-ofLoud.commands, -ofLoud.bytes)
}

// turn has the lane that went first go last, if it has more.
func (e *Engine) turn(first *lane) {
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
		if r.next == 0 && r.gone.Load() {
			e.left = append(e.left, left{l, load{len(r.ends), len(r.frames)}})
			finish(r, ErrNotLeader)
			l.pop()
			continue
		}
		n, bytes := take(r, en, max)
		if n == 0 {
			return
		}
		e.left = append(e.left, left{l, load{n, bytes}})
		en.commands += n
		en.parts = append(en.parts, part{r, n})
		if r.next == len(r.ends) {
			l.pop()
		}
	}
}
