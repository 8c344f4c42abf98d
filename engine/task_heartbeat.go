package engine

import (
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// heartbeatSlack is added to an attempt's heartbeat timeout, because workers batch heartbeats for
// up to one second.
const heartbeatSlack = 2 * time.Second

// taskHeartbeat tracks an attempt whose handler must send heartbeats. Like those of sessions, they
// are not replicated. A new leader restarts each timeout, so an attempt may time out late but never
// early.
type taskHeartbeat struct {
	task      fsm.TaskRef
	limit     time.Duration
	lastHeard time.Duration // by mono
}

// watch starts the heartbeat timeout of an attempt.
func (b *progressBoard) watch(f fsm.Fence, task fsm.TaskRef, limitMS int64, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.heartbeats == nil {
		b.heartbeats = make(map[fsm.Fence]*taskHeartbeat)
	}
	b.heartbeats[f] = &taskHeartbeat{task: task, limit: time.Duration(limitMS)*time.Millisecond + heartbeatSlack, lastHeard: now}
}

func (b *progressBoard) hasHeartbeats() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.heartbeats)+len(b.finished) > 0
}

// expired returns a TimeOutTask command for each attempt that has missed its heartbeat, and stops
// tracking it. After a pause of this process, timeouts are restarted as in sessions.expired. They
// stand still while the session is held (see Engine.Hold).
func (b *progressBoard) expired(session uint64, now, gap time.Duration, held bool) (cmds []*fsmpb.Command) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for f, p := range b.heartbeats {
		_, isFinished := b.finished[f]
		switch {
		case gap > p.limit/2, isFinished:
			p.lastHeard = now
		case held:
			p.lastHeard = min(now, p.lastHeard+gap)
		case now-p.lastHeard > p.limit:
			delete(b.heartbeats, f)
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{
				TimeOutTask: &fsmpb.TimeOutTask{Session: session, Fence: f.Proto(), Task: p.task.Proto()}}})
		}
	}
	return cmds
}

// loadTaskHeartbeats starts the heartbeat timeouts of the attempts that run at the start of a term.
func (e *Engine) loadTaskHeartbeats(v *fsm.View) error {
	all, err := v.Heartbeats()
	if err != nil {
		return err
	}
	for _, p := range all {
		sess := e.sessions.byID[p.Session]
		if sess != nil && p.LimitMS > 0 {
			sess.progress.watch(p.Fence, p.Task, p.LimitMS, e.mono())
		}
		if sess != nil && p.Finished {
			sess.progress.watchUpload(p.Fence, finishedAttempt{task: p.Task, since: e.mono()})
		}
	}
	return nil
}

// timeOutAttempts proposes a timeout for each attempt that has missed its heartbeat, or whose upload
// has stalled.
func (e *Engine) timeOutAttempts(now, gap time.Duration) {
	for _, sess := range e.sessions.byID {
		held := sess.waiting.Load() > 0
		for _, cmd := range sess.progress.stalled(sess, now, gap, held) {
			e.enqueue(sess.namespace, cmd)
		}
		for _, cmd := range sess.progress.expired(sess.id, now, gap, held) {
			e.cfg.Logger.Info("attempt missed its heartbeat timeout", "session", sess.id, "task", cmd.GetTimeOutTask().GetTask())
			e.enqueue(sess.namespace, cmd)
		}
	}
}

// trackTaskHeartbeats starts the timeouts of a result's grants, and stops those of its revocations.
func (e *Engine) trackTaskHeartbeats(res *fsm.Result) {
	for i := range res.Grants {
		if g := &res.Grants[i]; g.HeartbeatMS > 0 {
			if sess := e.sessions.byID[g.Session]; sess != nil {
				sess.progress.watch(g.Fence, g.Task, g.HeartbeatMS, e.mono())
			}
		}
	}
	for _, r := range res.Revokes {
		if sess := e.sessions.byID[r.Session]; sess != nil {
			sess.progress.forget([]fsm.Fence{r.Fence})
		}
	}
}
