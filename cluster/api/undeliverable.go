package api

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// errorUnreadableInput is the error type of a task whose input the leader could not read.
const errorUnreadableInput = "fanfold.UnreadableInput"

// grantInput reads the input of a granted task. A panic over one job's records must not end the
// stream, because the worker would reconnect and be sent the same task.
func (w *working) grantInput(m *fsm.Machine, g *fsm.Grant) (input []byte, large bool, err error) {
	defer func() {
		if v := recover(); v != nil {
			w.s.logger.Error("internal error while reading the input of a task", "task", g.Task, "panic", v, "stack", string(debug.Stack()))
			err = fmt.Errorf("%w: internal error; the leader's log has the details", fsm.ErrUnreadableInput)
		}
	}()
	return m.GrantInput(g, inlineMax)
}

// undeliverable ends an attempt whose input could not be read. A released task is granted again at
// once, so only a node that is closing its state may release it.
func (w *working) undeliverable(g *fsm.Grant, err error) {
	if errors.Is(err, pebble.ErrClosed) {
		w.out.Release(*g)
		return
	}
	e := &fsmpb.Error{Type: errorUnreadableInput, Message: err.Error()}
	permanent := errors.Is(err, fsm.ErrUnreadableInput)
	if !permanent { // this node's disk, or the attempt is over already
		e.Message = "the leader could not read the task's input; its log has the details"
	}
	if !errors.Is(err, fsm.ErrNotFound) {
		w.s.logger.Error("the input of a task cannot be read; the attempt fails", "task", g.Task, "fence", g.Fence, "permanent", permanent, "error", err)
	}
	w.out.Fail(*g, e, permanent)
}
