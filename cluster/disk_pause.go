package cluster

import (
	"cmp"
	"context"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// diskPauser starts and ends the disk pause for one term. It is the engine's log, so that it sees
// every write: results can fill a disk between two measurements.
type diskPauser struct {
	engine.Log
	node *Node
}

// Propose implements engine.Log.
func (p diskPauser) Propose(data []byte, done func(*fsm.Result, error)) {
	p.Log.Propose(data, done)
	if n := p.node; n.replica.Machine().DiskPausedMS() == 0 && n.refusalAt(pauseLevel) != nil {
		n.noteDiskChanged()
	}
}

func (n *Node) noteDiskChanged() {
	select {
	case n.diskChanged <- struct{}{}:
	default:
	}
}

// start follows the disks with the given engine. stop ends that and waits.
func (p diskPauser) start(ctx context.Context, e *engine.Engine) (stop func()) {
	return spawn(ctx, func(ctx context.Context) {
		began := time.Now()
		p.node.checkIntake()
		for {
			select {
			case <-ctx.Done():
				return
			case <-p.node.diskChanged:
				p.update(ctx, e, time.Since(began))
			}
		}
	})
}

// update proposes the change that the disks call for, if any. After an error, the next measurement
// calls it again.
func (p diskPauser) update(ctx context.Context, e *engine.Engine, led time.Duration) {
	n := p.node
	m := n.replica.Machine()
	if m.Version() < fsm.VersionDiskPause {
		return
	}
	if m.DiskPausedMS() == 0 {
		if r := n.refusalAt(pauseLevel); r != nil && e.SetDiskPause(ctx, true) == nil {
			n.logger.Warn("dispatch, child jobs and scheduled runs are paused until the disks have room", "cause", r.Message)
		}
		return
	}
	// A node that has just started knows only its own disk.
	informed := led > peerStatusTTL || len(n.peers.all()) >= len(n.otherMembers())
	if informed && n.refusalAt(resumeLevel) == nil && e.SetDiskPause(ctx, false) == nil {
		n.logger.Info("the disks have room again; dispatch, child jobs and scheduled runs resume")
	}
}

// rejectResult implements engine.Config.ResultIntake.
func (n *Node) rejectResult(upload bool) *fsm.Refusal {
	if !upload {
		return n.refusalAt(lastLevel)
	}
	return cmp.Or(n.refusalAt(pauseLevel), n.refusalWhilePaused())
}

// refusalWhilePaused returns the reason why the disk pause goes on, or nil.
func (n *Node) refusalWhilePaused() *fsm.Refusal {
	if n.replica.Machine().DiskPausedMS() == 0 {
		return nil
	}
	return n.refusalAt(resumeLevel)
}
