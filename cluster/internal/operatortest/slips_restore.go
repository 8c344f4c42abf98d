package operatortest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"time"
)

// noticeTime is how long restored nodes may take to notice each other.
const noticeTime = 10 * time.Second

// restoreSlip makes a slip on machines that are stopped and empty, and leaves them so. The nodes that
// it starts are not members, so the supervisor does not judge their exits.
func (r *run) restoreSlip(slip Slip, nodes []*node) action {
	return r.withShell("restore wrongly", func(context.Context) error {
		var err error
		switch n := nodes[0]; slip {
		case Interrupted:
			err = r.interruptRestore(n)
		case Repeated:
			err = r.repeatRestore(n)
		case Everywhere:
			err = r.restoreEverywhere(nodes)
		case WrongID:
			err = r.restoreUnderWrongID(n)
		}
		if err != nil {
			r.fail(err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, n := range nodes {
			r.must(errors.Join(n.machine.Fail(Kill), n.machine.Erase()))
		}
		return nil
	})
}

// restoreInto restores the continuous backup on a node's machine, as a single node.
func (r *run) restoreInto(ctx context.Context, n *node, id string) error {
	_, err := r.execute(ctx, "restore", r.backup.dir, "--id", id, "--data", r.shell.DataDir(n.id))
	return err
}

func (r *run) startStray(n *node, peers []*node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	command := r.commandOf(n, alone)
	command.Peers = peersOf(peers)
	r.must(n.machine.Start(command))
}

// servesAlone starts a node, and reports whether it becomes ready rather than exits. In that case,
// it must have the backup's tokens and jobs.
func (r *run) servesAlone(n *node) bool {
	r.startStray(n, nil)
	for sleep(r.ctx, pollInterval) {
		var exit *Exit
		r.locked(func() { exit = n.machine.Exited() })
		if exit != nil {
			r.logf("%s refuses to start, with code %d", n.id, exit.Code)
			return false
		}
		if code, _ := r.request(r.ctx, n.api(), "/readyz", "", ""); code == http.StatusOK {
			break
		}
	}
	for _, p := range r.probes("") {
		r.expectRejection(n.api(), p)
	}
	read := r.readProbe()
	if code, body := r.request(r.ctx, n.api(), read.path, read.body, r.currentTarget().token); code != http.StatusOK {
		r.fail(fmt.Errorf("%w: %s serves without it: %s", ErrLost, n.id, body))
	}
	return true
}

// interruptRestore kills the command once it has begun to write the state.
func (r *run) interruptRestore(n *node) error {
	ctx, kill := context.WithCancel(r.ctx)
	defer kill()
	r.tasks.Go(func() {
		for sleep(ctx, time.Millisecond) {
			if begun, _ := filepath.Glob(filepath.Join(r.shell.DataDir(n.id), "state", "*")); len(begun) > 0 {
				kill()
			}
		}
	})
	r.logf("the restore has ended: %v", r.restoreInto(ctx, n, n.id))
	if r.servesAlone(n) {
		return nil // it had finished
	}
	if err := r.restoreInto(r.ctx, n, n.id); err != nil {
		return fmt.Errorf("%w: %w", ErrStuck, err)
	}
	return r.expectServing(n)
}

func (r *run) repeatRestore(n *node) error {
	r.must(r.restoreInto(r.ctx, n, n.id))
	if r.restoreInto(r.ctx, n, n.id) == nil {
		return fmt.Errorf("%w: a restore has replaced a finished one", ErrSlip)
	}
	return r.expectServing(n)
}

func (r *run) expectServing(n *node) error {
	if !r.servesAlone(n) {
		return fmt.Errorf("%w: %s, after a finished restore", ErrExit, n.id)
	}
	return nil
}

func (r *run) restoreUnderWrongID(n *node) error {
	r.must(r.restoreInto(r.ctx, n, "node-"+n.id))
	if r.servesAlone(n) {
		return fmt.Errorf("%w: %s serves from the directory of another node", ErrSlip, n.id)
	}
	return nil
}

// restoreEverywhere creates a cluster on each machine, and starts the nodes with their usual peers.
func (r *run) restoreEverywhere(nodes []*node) error {
	for _, n := range nodes {
		r.must(r.restoreInto(r.ctx, n, n.id))
		_, err := r.execute(r.ctx, "cluster", "resume", "--data", r.shell.DataDir(n.id), "--yes")
		r.must(err)
		r.startStray(n, nodes)
	}
	for _, n := range nodes {
		for sleep(r.ctx, pollInterval) {
			if _, err := r.protectionAt(r.ctx, n); err == nil {
				break
			}
		}
	}
	sleep(r.ctx, noticeTime)
	submit := submitProbe("")
	serving := filter(nodes, func(n *node) bool {
		code, _ := r.request(r.ctx, n.api(), submit.path, submit.body, r.currentTarget().token)
		return code == http.StatusOK
	})
	if len(serving) > 0 {
		return fmt.Errorf("%w: %d of %d restored nodes accept jobs", ErrSplit, len(serving), len(nodes))
	}
	return nil
}
