package engine

import (
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// When a worker process dies, its operating system closes the connection, so the leader notices at
// once. Tasks granted to the session after that would wait for its TTL while the restarted worker
// is idle. The engine therefore marks the session as disconnected in the state, which stops grants,
// and closes it unless it reconnects within a grace period. A worker with a broken connection
// reconnects within a fraction of a second. A new leader does not know when a session disconnected
// and gives it a full TTL, because the death of a leader ends all streams.

// reconnectGrace is how long a directly connected worker may take to reconnect.
const reconnectGrace = time.Second

// markDisconnected starts the grace period in which a session must reconnect.
func (e *Engine) markDisconnected(sess *session, grace time.Duration) {
	if e.sessions.byID[sess.id] != sess || sess.closing {
		return
	}
	sess.reconnectBy = e.mono() + grace
	if e.cfg.Machine.Version() >= fsm.VersionConnected {
		sess.away = true
		e.enqueue(sess.namespace, connectedCommand(sess.id, false))
	}
}

// markConnected ends the grace period of a session that has a stream again.
func (e *Engine) markConnected(sess *session) {
	sess.reconnectBy = 0
	if sess.away {
		sess.away = false
		e.enqueue(sess.namespace, connectedCommand(sess.id, true))
	}
}

func connectedCommand(id uint64, is bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetConnected{SetConnected: &fsmpb.SetConnected{Session: id, Connected: is}}}
}
