package engine

import (
	"context"
)

// ReadIndex returns a log index at or after which a read of this node's state is linearizable. The
// state has already applied it. It includes everything that was acknowledged before the call, and
// everything that another node had applied by then and may have shown in a stale read.
//
// This node applied every entry of this term before acknowledging it, and those of earlier terms
// before Run. An entry that another node applied first was in flight at the time of the call, so
// ReadIndex waits for those entries. It then only has to confirm, by a round to a quorum, that no
// later term existed at the time of the call. Callers share rounds: while one is under way, new
// callers gather for the next. A round never serves a caller who came after it began, because in
// between another leader may have been elected and have acknowledged a write.
func (e *Engine) ReadIndex(ctx context.Context) (uint64, error) {
	m := &readRequest{reply: make(chan readReply, 1)}
	e.inbox.post(m)
	select {
	case r := <-m.reply:
		return r.index, r.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// VerifyLeader returns nil once a quorum has confirmed this term. This node's state then includes
// everything that was acknowledged before the call. Unlike ReadIndex, it does not wait for entries
// in flight, so it works while the followers cannot store them.
func (e *Engine) VerifyLeader(ctx context.Context) error { return e.log.VerifyLeader(ctx) }

type readRequest struct{ reply chan readReply } // capacity 1

type readReply struct {
	index uint64
	err   error
}

func (m *readRequest) deliver(e *Engine) {
	e.reads.gathered = append(e.reads.gathered, m)
	e.verify()
}

func (m *readRequest) refuse(err error) { m.reply <- readReply{err: err} }

// reads holds the pending calls of ReadIndex.
type reads struct {
	gathered []*readRequest // waiting for the next round
	served   []*readRequest // waiting for the current round
	until    uint64         // entries proposed before the round began; they must be applied first
	running  bool
	verified bool  // the round has ended
	err      error // the round's result
}

// verify starts a round for the gathered callers, unless one is under way.
func (e *Engine) verify() {
	r := &e.reads
	if r.running || len(r.gathered) == 0 {
		return
	}
	r.running, r.verified = true, false
	r.served, r.gathered = r.gathered, r.served[:0]
	r.until = e.proposed
	ctx := e.verifyCtx
	go func() { e.verifiedC <- e.log.VerifyLeader(ctx) }()
}

// verified records the result of the round.
func (e *Engine) verified(err error) {
	e.reads.verified, e.reads.err = true, err
	e.answerReads()
}

// answerReads answers the callers of a finished round once the entries that were in flight at its
// start are applied, and starts the next round.
func (e *Engine) answerReads() {
	r := &e.reads
	if !r.running || !r.verified || (r.err == nil && e.settled < r.until) {
		return
	}
	index, _ := e.cfg.Machine.Applied()
	for i, m := range r.served {
		m.reply <- readReply{index, r.err}
		r.served[i] = nil
	}
	r.running = false
	e.verify()
}

func (r *reads) end(err error) {
	for _, m := range append(r.gathered, r.served...) {
		if m != nil {
			m.refuse(err)
		}
	}
}
