package fsm

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// maxAuditedDefaults is the length at which an audit event stops listing tasks.
const maxAuditedDefaults = 1024

// auditDefaults adds an audit event for a command that has changed task defaults, if it is a
// worker's and names its caller. Workers announce their defaults at every start, so only the state
// machine knows whether there is anything to record.
func auditDefaults(t *txn.Tx, c *fsmpb.Command, session uint64, before *txn.Declarations) {
	announcement := cmp.Or(c.GetOpenSession().GetAnnounce(), c.GetAnnounce())
	by, s := announcement.GetBy(), t.Env.Session(session)
	if by == nil || s == nil || !t.Since(meta.VersionScopedDefaults) {
		return
	}
	after, queue := t.Env.Declarations(), t.Env.QueueByID(s.Slots[0].Queue).Name
	var tasks strings.Builder
	changed := 0
	for _, k := range s.Kinds {
		if after.Same(before, s.Namespace, k.Name) {
			continue
		}
		changed++
		if tasks.Len() < maxAuditedDefaults {
			o, _ := after.ForQueues(s.Namespace)(k.Name, queue)
			fmt.Fprintf(&tasks, " %s=%s", k.Name, dag.EncodeDefaults(o))
		}
	}
	what := portable.Sprintf("worker=%.64q changed=%d", s.Worker, changed)
	if len(announcement.Scope) > 0 {
		what += fmt.Sprintf(" scope=%.200s", strings.Join(announcement.Scope, ","))
	}
	audit.Note(t, &fsmpb.Deed{
		Who: by.Who, Certificate: by.Certificate, From: by.From, Call: by.Call, Namespace: s.Namespace, What: what + tasks.String(),
	})
}
