package api

import (
	"cmp"
	"context"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// withCaller adds the caller's scope and identity to a worker's announcement, which may be nil.
// Even a worker that announces nothing shows where its tasks run, and that can change their default
// queue.
func (s *server) withCaller(ctx context.Context, c *fsmpb.Announce) *fsmpb.Announce {
	c = cmp.Or(c, new(fsmpb.Announce))
	a := authz.FromContext(ctx)
	c.Scoped = a.ScopedToQueues()
	c.Scope = a.Scope.Queues
	who := a.Identity
	if conn := connectionOf(ctx); conn != nil && who.From == "" { // a caller that needs no token has no name yet
		who = authz.Identity{Certificate: callerOf(conn.r).Name, From: conn.r.RemoteAddr}
	}
	if !s.cfg.NoAudit {
		c.By = &fsmpb.Deed{Who: who.Name(), Certificate: who.Certificate, From: who.From, Call: "SetTaskDefaults"}
	}
	return c
}
