package engine

import (
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// When a program ends without a goodbye, its system still closes the connection, and the leader hears of it at once. What
// is granted to the session from then on would wait there for its TTL, while the next run of the same program is idle. So
// the state is told that the session is away, which stops grants, and that it is back. A worker whose connection broke is
// back within a fraction of a second. Another leader does not know when a session went away, and gives it its full TTL:
// when the leader dies, all streams end, and nobody has to hurry.

// reconnectGrace is how long a directly connected worker may take to come back.
const reconnectGrace = time.Second

// parted begins the time in which a session has to come back.
func (e *Engine) parted(one *session, grace time.Duration) {
	if e.sessions.byID[one.id] != one || one.closing {
		return
	}
	one.backBy = e.mono() + grace
	if e.cfg.Machine.Version() >= fsm.VersionConnected {
		one.away = true
		e.enqueue(one.namespace, connectedCommand(one.id, false))
	}
}

// back is called when a session has a stream again.
func (e *Engine) back(one *session) {
	one.backBy = 0
	if one.away {
		one.away = false
		e.enqueue(one.namespace, connectedCommand(one.id, true))
	}
}

func connectedCommand(id uint64, is bool) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetConnected{SetConnected: &fsmpb.SetConnected{Session: id, Connected: is}}}
}
