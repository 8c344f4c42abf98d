package engine

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// WriteJournals is like Report, for the WriteJournal commands of one message. Their acknowledgments
// have Writes set, because an attempt sends many of them before its report.
func (s *Stream) WriteJournals(ctx context.Context, cmds []*fsmpb.Command, fences []fsm.Fence) error {
	if len(cmds) == 0 {
		return nil
	}
	to := &reportReply{stream: s, fences: fences, writes: make([]uint64, len(cmds))}
	var ended []fsm.Fence
	for i, c := range cmds {
		w := c.GetWriteJournal()
		to.writes[i] = w.GetSequence()
		if w.GetSuspend() || w.GetNextInput() != nil {
			ended = append(ended, fences[i])
		}
	}
	r, err := s.e.newRequest(s.namespace(), cmds, to)
	if err != nil {
		return err
	}
	progress := &s.session.Load().progress
	progress.forget(ended)
	progress.heard(fences, s.e.mono())
	if err := s.reserveAcks(ctx, len(cmds)); err != nil {
		return err
	}
	return s.pushWait(ctx, r)
}

// heard restarts the heartbeat timeouts of attempts whose writes have arrived.
func (b *progressBoard) heard(fences []fsm.Fence, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range fences {
		if p := b.heartbeats[f]; p != nil {
			p.lastHeard = now
		}
		delete(b.finished, f)
	}
}
