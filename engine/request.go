package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// class is a request's priority.
type class int

const (
	// urgent commands free slots or end work: reports, session closes and cancellations. They go
	// first, so that an overloaded cluster finishes work instead of accepting more.
	urgent class = iota
	// bulk commands add work: submissions and chunks.
	bulk
	classes
)

func (c class) String() string { return [...]string{"report queue", "submit queue"}[c] }

// request holds the commands of one call or stream message until they are answered. The caller
// creates it, and the loop owns it from the push into the inbox until settle.
//
// Invariant: 0 <= next <= len(ends); unanswered is the number of commands without an answer.
type request struct {
	namespace  string        // that its work is attributed to; "" for none
	units      int           // its cost; see unitsOf
	receivedAt time.Duration // when the loop received it, by mono
	frames     []byte        // the commands, framed, one after another
	ends       []int         // where each ends in frames
	next       int           // first command that is in no entry yet
	unanswered int
	answers    []fsm.Answer
	lane       *lane  // set by the inbox
	index      uint64 // of the entry that held the last command
	opens      *Stream
	reply      reply
	abandoned  atomic.Bool // the caller has left; skip the request unless it is partly proposed
	placement
}

// placement says how the parts of an ordered submission get into entries; see submit_order.go.
type placement struct {
	// oneEntry drops the commands that the request's first entry has no room for.
	oneEntry bool
	// resumes marks the rest of a request that was admitted and has waited for its turn. If each
	// part waited behind a backlog again, the request would never finish within its timeout.
	resumes bool
}

// dropRest removes the commands that are in no entry yet, and returns their load.
func (r *request) dropRest() load {
	rest := load{len(r.ends) - r.next, len(r.frames) - r.start()}
	r.units = r.units * r.next / len(r.ends)
	r.unanswered -= rest.commands
	r.ends = r.ends[:r.next]
	return rest
}

// reply receives the outcome of a request. The loop calls it, so it must not block.
type reply interface{ settle(r *request, err error) }

// callerReply wakes a waiting caller. Capacity 1: settled once.
type callerReply chan error

func (c callerReply) settle(_ *request, err error) { c <- err }

// noReply is for requests of the engine itself.
type noReply struct{}

func (noReply) settle(*request, error) {}

// newRequest checks and encodes commands. Every command that the engine proposes passes through it.
func (e *Engine) newRequest(namespace string, cmds []*fsmpb.Command, to reply) (*request, error) {
	if err := e.checkVersion(cmds); err != nil {
		return nil, err
	}
	frames, ends, err := frame(cmds)
	if err != nil {
		return nil, err
	}
	return &request{
		namespace: namespace, units: unitsOf(cmds, len(frames)), frames: frames, ends: ends, unanswered: len(ends), reply: to,
	}, nil
}

// start returns the offset in frames of the first command that is in no entry yet.
func (r *request) start() int {
	if r.next == 0 {
		return 0
	}
	return r.ends[r.next-1]
}

// answer takes the answers of the next commands in log order. The common case, a request whose
// commands share an entry, keeps the result's own slice.
func (r *request) answer(index uint64, part []fsm.Answer) {
	r.index = index
	r.unanswered -= len(part)
	if r.answers == nil {
		r.answers = part[:len(part):len(part)]
		return
	}
	r.answers = append(r.answers, part...)
}

// execute proposes commands and waits for all their answers. Commands that the state machine
// deferred, because their entry's work budget was used up, are proposed again at the end of the
// queue.
func (e *Engine) execute(ctx context.Context, c class, cmds ...*fsmpb.Command) (*request, error) {
	r, err := e.executeRound(ctx, c, cmds, placement{})
	for err == nil {
		var left []int
		for i := range r.answers {
			if r.answers[i].Again {
				left = append(left, i)
			}
		}
		if len(left) == 0 {
			return r, nil
		}
		again := make([]*fsmpb.Command, len(left))
		for n, i := range left {
			again[n] = cmds[i]
		}
		var next *request
		next, err = e.executeRound(ctx, c, again, placement{})
		if err != nil && len(left) < len(cmds) {
			return r, fmt.Errorf("%w (%d of %d commands were applied: %v)", ErrOutcomeUnknown, len(cmds)-len(left), len(cmds), err)
		}
		if err == nil {
			for n, i := range left {
				r.answers[i] = next.answers[n]
			}
			r.index = next.index
		}
	}
	return r, err
}

func (e *Engine) executeRound(ctx context.Context, c class, cmds []*fsmpb.Command, p placement) (*request, error) {
	reply := make(callerReply, 1)
	to := e.admission.track(cmds, reply)
	r, err := e.newRequest(laneOf(ctx, cmds[0]), cmds, to)
	if err != nil {
		untrack(to)
		return nil, err
	}
	r.placement = p
	return r, e.send(ctx, c, r, reply)
}

func (e *Engine) send(ctx context.Context, c class, r *request, reply callerReply) error {
	if err := e.inbox.push(c, r); err != nil {
		untrack(r.reply)
		return err
	}
	select {
	case err := <-reply:
		return err
	case <-ctx.Done():
		r.abandoned.Store(true)
		return fmt.Errorf("%w (%w)", ErrOutcomeUnknown, context.Cause(ctx))
	}
}

// executeOne proposes a single command with the audit event of ctx, and returns its answer. A
// rejection is also returned as the error.
func (e *Engine) executeOne(ctx context.Context, c class, cmd *fsmpb.Command) (fsm.Answer, uint64, error) {
	cmd.By = auditEventOf(ctx)
	r, err := e.execute(ctx, c, cmd)
	if err != nil {
		return fsm.Answer{}, 0, err
	}
	a := r.answers[0]
	if a.Refusal != nil {
		return a, r.index, a.Refusal
	}
	return a, r.index, nil
}

// executeUrgent is executeOne for an urgent command whose answer is not needed.
func (e *Engine) executeUrgent(ctx context.Context, c *fsmpb.Command) (index uint64, err error) {
	_, index, err = e.executeOne(ctx, urgent, c)
	return index, err
}

// frame encodes commands one after another; ends[i] is where command i ends in frames. An entry is
// a header followed by such frames. Callers can therefore encode in their own goroutines, exact
// sizes are known, and the loop only copies.
func frame(cmds []*fsmpb.Command) (frames []byte, ends []int, err error) {
	size := 0
	for _, c := range cmds {
		size += fsm.CommandSize(c)
	}
	frames, ends = make([]byte, 0, size), make([]int, len(cmds))
	for i, c := range cmds {
		if frames, err = fsm.AppendCommand(frames, c); err != nil {
			return nil, nil, fmt.Errorf("engine: %w", err)
		}
		ends[i] = len(frames)
	}
	return frames, ends, nil
}
