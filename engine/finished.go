package engine

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// stallTTLs is for how many TTLs of its session a worker's uploads may stand still. Then its
// finished attempts fail, so that other workers get their tasks. The time is not replicated: each
// leader starts it again, so that time without a leader does not count.
const stallTTLs = 4

// finishedAttempt is an attempt whose handler has returned, and whose result has not arrived.
type finishedAttempt struct {
	task     fsm.TaskRef
	sequence uint64        // of a function's write
	since    time.Duration // by mono
}

// MarkFinished lifts the timeouts of attempts whose results are being uploaded. Like Report, it
// returns once the commands are queued. Below fsm.VersionFinished it lifts only the timeouts that
// this leader supervises.
func (s *Stream) MarkFinished(ctx context.Context, all []*fsmpb.MarkFinished) error {
	var cmds []*fsmpb.Command
	for _, c := range all {
		f := fsm.FenceOf(c.Fence)
		s.Supervise(f, EndsWithResult)
		task, valid := fsm.TaskRefOf(c.Task)
		if !valid || s.e.cfg.Machine.Version() < fsm.VersionFinished {
			continue
		}
		sess := s.session.Load()
		if sess.progress.watchUpload(f, finishedAttempt{task, c.Sequence, s.e.mono()}) {
			c.Session = sess.id
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_MarkFinished{MarkFinished: c}})
		}
	}
	if len(cmds) == 0 {
		return nil
	}
	r, err := s.e.newRequest(s.namespace(), cmds, noReply{})
	if err == nil {
		err = s.pushWait(ctx, r)
	}
	if err != nil { // the worker's repeat must not pass for a duplicate
		s.session.Load().progress.unwatchUploads(cmds)
	}
	return err
}

// maxFinished limits the finished attempts of a session, far above the leases that it can have.
const maxFinished = 1 << 17

// watchUpload starts the wait for an attempt's result, and reports whether that is news. A repeat
// does not prolong the wait.
func (b *progressBoard) watchUpload(f fsm.Fence, a finishedAttempt) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old, known := b.finished[f]; (known && old.sequence >= a.sequence) || len(b.finished) >= maxFinished {
		return false
	}
	if b.finished == nil {
		b.finished = map[fsm.Fence]finishedAttempt{}
	}
	b.finished[f] = a
	return true
}

func (b *progressBoard) unwatchUploads(cmds []*fsmpb.Command) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range cmds {
		delete(b.finished, fsm.FenceOf(c.GetMarkFinished().Fence))
	}
}

// noteUpload records that an upload of the session has advanced, or was made to wait.
func (b *progressBoard) noteUpload(now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastUpload = now
}

// stalled returns a TimeOutTask command for each finished attempt whose worker has uploaded nothing
// for too long, and stops tracking it. gap and held are as in expired.
func (b *progressBoard) stalled(sess *session, now, gap time.Duration, held bool) (cmds []*fsmpb.Command) {
	b.mu.Lock()
	defer b.mu.Unlock()
	limit := stallTTLs * sess.ttl
	switch {
	case gap > limit/2:
		b.lastUpload = now
	case held: // only that time is left out, because each poll is held for a moment
		b.lastUpload = min(now, b.lastUpload+gap)
	}
	for f, a := range b.finished {
		if held {
			a.since = min(now, a.since+gap)
			b.finished[f] = a
		}
		if now-max(a.since, b.lastUpload) <= limit {
			continue
		}
		delete(b.finished, f)
		c := &fsmpb.TimeOutTask{
			Session: sess.id, Fence: f.Proto(), Task: a.task.Proto(), StalledMs: limit.Milliseconds(),
		}
		cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: c}})
	}
	return cmds
}
