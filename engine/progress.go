package engine

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

// Progress is a worker's report on a running attempt. Like a heartbeat, it is kept in the leader's
// memory and not in the log. A new leader gets it with the worker's next report.
type Progress struct {
	Done, Total uint64
	Note        string
	Awaiting    string // the job that the handler is blocked on
	Step        JournalStep
}

// JournalStep is the step that a durable function is running, or zero.
type JournalStep struct {
	Name               string
	Occurrence, Number uint64
	StartedMS          int64 // by the worker's clock
}

// progressBoard is the latest progress of a session's attempts.
type progressBoard struct {
	mu         sync.Mutex // guards the fields below
	all        map[fsm.Fence]Progress
	heartbeats map[fsm.Fence]*taskHeartbeat // attempts with a heartbeat timeout
	finished   map[fsm.Fence]finishedAttempt
	lastUpload time.Duration // by mono; see noteUpload
}

// Progress records the progress of an attempt. At most twice as many attempts are kept as the
// session has slots. At that limit all are dropped, and the running ones report again.
func (s *Stream) Progress(f fsm.Fence, p Progress) {
	sess := s.session.Load()
	b := &sess.progress
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, noted := b.all[f]; b.all == nil || (!noted && len(b.all) >= 2*sess.slots) {
		b.all = make(map[fsm.Fence]Progress)
	}
	b.all[f] = p
	if beat := b.heartbeats[f]; beat != nil {
		beat.lastHeard = s.e.mono()
	}
}

// forget drops the progress and heartbeats of attempts that have ended.
func (b *progressBoard) forget(fences []fsm.Fence) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.all) > 0 || len(b.heartbeats) > 0 || len(b.finished) > 0 {
		for _, f := range fences {
			delete(b.all, f)
			delete(b.heartbeats, f)
			delete(b.finished, f)
		}
	}
}

func (b *progressBoard) copy() map[fsm.Fence]Progress {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.all)
}

// ProgressOf returns the progress that these sessions have reported in this term.
func (e *Engine) ProgressOf(ctx context.Context, sessions []uint64) (map[fsm.Fence]Progress, error) {
	m := &progressRequest{sessions: sessions, reply: make(chan map[fsm.Fence]Progress, 1)}
	e.inbox.post(m)
	select {
	case all, ok := <-m.reply:
		if !ok {
			return nil, ErrNotLeader
		}
		return all, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

type progressRequest struct {
	sessions []uint64
	reply    chan map[fsm.Fence]Progress // capacity 1; closed if the term has ended
}

func (m *progressRequest) deliver(e *Engine) {
	all := make(map[fsm.Fence]Progress)
	for _, id := range m.sessions {
		if sess := e.sessions.byID[id]; sess != nil {
			maps.Copy(all, sess.progress.copy())
		}
	}
	m.reply <- all
}

func (m *progressRequest) refuse(error) { close(m.reply) }
