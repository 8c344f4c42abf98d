package engine

import (
	"context"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

type auditKey struct{}

// By attaches an audit event to ctx. A command that is proposed with the returned context records
// the event in its own log entry.
func By(ctx context.Context, d *fsmpb.Deed) context.Context {
	return context.WithValue(ctx, auditKey{}, d)
}

func auditEventOf(ctx context.Context) *fsmpb.Deed {
	d, _ := ctx.Value(auditKey{}).(*fsmpb.Deed)
	return d
}

// Note records the audit event of ctx, if any, for an action that has no command of its own.
func (e *Engine) Note(ctx context.Context) error {
	if auditEventOf(ctx) == nil {
		return nil
	}
	_, err := e.executeUrgent(ctx, &fsmpb.Command{Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}}})
	return err
}
