package operatortest

import (
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cluster"
)

// The violations that Run reports.
var (
	ErrLost        = errors.New("an acknowledged job is lost")
	ErrSplit       = errors.New("there are two clusters")
	ErrUnavailable = errors.New("a healthy majority does not serve")
	ErrStuck       = errors.New("a procedure does not finish")
	ErrAccess      = errors.New("a caller without a token was served")
	ErrExit        = errors.New("a healthy node has exited")
	ErrUnprotected = errors.New("the backup does not protect the cluster")
	ErrSlip        = errors.New("a slip has gone unnoticed")
)

// supervise repairs machines and checks what must hold at all times, until the run ends.
func (r *run) supervise() {
	majoritySince := time.Now()
	for sleep(r.ctx, pollInterval/2) {
		r.mu.Lock()
		for _, n := range r.nodes {
			r.checkExit(n)
		}
		if !hasMajority(r.nodes) {
			majoritySince = time.Now()
		}
		if time.Since(majoritySince) > maxOutage {
			r.checkServing()
		}
		r.checkProgress()
		r.repairMachines()
		r.mu.Unlock()
	}
}

func (r *run) checkExit(n *node) {
	if !n.running {
		return
	}
	exit := n.machine.Exited()
	if exit == nil {
		return
	}
	r.logf("%s has exited with code %d", n.id, exit.Code)
	stopped := exit.Code == 0 && !n.enabled
	dismissed := exit.Code == cluster.ExitRemoved && (n.membership == leaving || n.membership == removed)
	if !stopped && !dismissed {
		r.fail(fmt.Errorf("%w: %s, with code %d: %s", ErrExit, n.id, exit.Code, exit.Reason))
	}
	n.running = false
	n.enabled = false
}

func (r *run) checkServing() {
	last, err := r.jobs.latest()
	if time.Since(last.acknowledged) > maxOutage {
		r.fail(fmt.Errorf("%w: no job was acknowledged for %v: %v", ErrUnavailable, maxOutage, err))
	}
}

// checkProgress gives the action more time only while it waits for a repair, which always comes.
func (r *run) checkProgress() {
	needed := r.action.needs
	if (len(r.outages) > 0 && !hasMajority(r.nodes)) || (needed != nil && needed.failed) {
		r.deadline = time.Now().Add(maxActionTime)
	}
	if time.Since(r.deadline) > r.action.grace {
		r.fail(fmt.Errorf("%w: %q has failed for %v: %v", ErrStuck, r.action.name, maxActionTime, r.lastErr))
	}
}
