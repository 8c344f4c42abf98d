package worker

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A worker whose token is limited to certain queues, a scoped worker, must not affect other queues.
// From VersionScopedDefaults on, two rules ensure that, whether or not other workers are connected:
//
//   - Its options apply only to steps in the queues of its scope (dispatch.Kind.Scoped).
//   - It can change a task's default queue only if the task runs in its scope, or has not run
//     anywhere (dispatch.Kind.Home).
//
// A worker without a scope has the last word on both.

// declarer applies what one session says about its tasks.
type declarer struct {
	m        *txn.Env
	session  *dispatch.Session
	scope    []string // nil: the worker is not scoped
	scopeIDs []uint32 // of the queues in scope that exist
}

// declare records where the tasks of a session run, and stores the defaults that it announces. c
// may be nil. defaults[i] is the parsed form of c.Defaults[i].
func declare(t *txn.Tx, s *dispatch.Session, c *fsmpb.Announce, defaults []dag.Options) {
	d := &declarer{m: t.Env, session: s}
	if c.GetScoped() {
		d.setScope(c.Scope)
	}
	declared := make(map[string]*dag.Options, len(defaults))
	for i, one := range c.GetDefaults() {
		declared[one.Task] = &defaults[i]
	}
	current := t.Env.Declarations().In(s.Namespace)
	var changed []*dispatch.Kind
	for _, offered := range s.Kinds {
		k := t.Env.Names.EnsureKind(s.Namespace, offered.Name)
		old, _ := current(k.Name)
		home, queueScoped := k.Home, k.QueueScoped
		if d.apply(k, old, declared[k.Name]) {
			changed = append(changed, k)
		} else if k.Home != home || k.QueueScoped != queueScoped {
			t.Env.Names.TouchKind(k)
		}
	}
	t.Env.DefaultsChanged(changed)
}

// RecordHomes records where the tasks of the open sessions run, when the cluster reaches
// VersionScopedDefaults.
func RecordHomes(t *txn.Tx) {
	for _, s := range t.Env.SessionsAfter(0) {
		d, current := &declarer{m: t.Env, session: s}, t.Env.Declarations().In(s.Namespace)
		for _, offered := range s.Kinds {
			if o, _ := current(offered.Name); o.Queue == "" {
				k := t.Env.Names.EnsureKind(s.Namespace, offered.Name)
				d.noteUndeclaredQueue(k)
				t.Env.Names.TouchKind(k)
			}
		}
	}
}

func (d *declarer) setScope(queues []string) {
	d.scope = slices.Clone(queues)
	if len(queues) == 0 { // the announcement was built before the upgrade
		for _, g := range d.session.Slots {
			d.scope = append(d.scope, d.m.Names.Queues[g.Queue].Name)
		}
	}
	for _, name := range d.scope {
		if id, ok := d.m.Names.QueueIDs[[2]string{d.session.Namespace, name}]; ok && !slices.Contains(d.scopeIDs, id) {
			d.scopeIDs = append(d.scopeIDs, id)
		}
	}
}

func (d *declarer) serves(queue string) bool { return d.m.Serves(d.session, queue) }

// apply updates a kind whose general defaults are old, and reports whether any defaults have
// changed. declared is nil if the worker announces nothing for it.
func (d *declarer) apply(k *dispatch.Kind, old dag.Options, declared *dag.Options) (changed bool) {
	next := old
	switch {
	case declared == nil:
		// The task turns out to run in the default queue, from which a scoped worker has moved it.
		if d.scope == nil && k.QueueScoped && d.serves(dag.DefaultQueue) && !d.serves(old.Queue) {
			next.Queue = ""
		}
	case d.scope == nil:
		next = *declared
		next.Queue = servedQueue(d.m, d.session, k, old.Queue, declared.Queue)
		changed = k.Scoped != nil
		k.Home, k.QueueScoped, k.Scoped = cmp.Or(declared.Queue, k.Home), k.QueueScoped && next.Queue != declared.Queue, nil
	default:
		next.Queue = d.scopedQueue(k, old.Queue, declared.Queue)
		changed = d.setScoped(k, old, *declared)
	}
	if next.Queue != "" && declared != nil && len(dag.EncodeDefaults(next)) > dag.MaxDefaults {
		next = old // the options and the queue come from two workers, and do not fit together
	}
	if next.Queue == "" {
		k.QueueScoped = false
		if declared == nil || declared.Queue == "" {
			d.noteUndeclaredQueue(k)
		}
	}
	if declared == nil && next.Queue == old.Queue {
		return false
	}
	return setDefaults(k, next) || changed
}

// noteUndeclaredQueue sets the home of a task that has no default queue. Its jobs go to the queue
// default unless they name one, so a worker of that queue has the first claim.
func (d *declarer) noteUndeclaredQueue(k *dispatch.Kind) {
	if d.serves(dag.DefaultQueue) {
		k.Home = dag.DefaultQueue
	} else if k.Home == "" {
		k.Home = d.m.Names.Queues[d.session.Slots[0].Queue].Name
	}
}

// scopedQueue returns a task's default queue after a scoped worker has declared one, or none.
func (d *declarer) scopedQueue(k *dispatch.Kind, old, declared string) string {
	if unused := k.Home == "" && old == ""; !unused && !slices.Contains(d.scope, k.Home) && !slices.Contains(d.scope, old) {
		return old
	}
	// Declaring a queue outside the scope hands the task over to the workers of that queue.
	k.Home = cmp.Or(declared, k.Home)
	if declared == old || !d.serves(cmp.Or(declared, dag.DefaultQueue)) {
		return old
	}
	k.QueueScoped = true
	return declared
}

// setScoped makes o the options for the worker's scope, and reports whether that is a change.
func (d *declarer) setScoped(k *dispatch.Kind, general, o dag.Options) (changed bool) {
	general.Queue, o.Queue = "", ""
	fallback, options := dag.EncodeDefaults(general), dag.EncodeDefaults(o)
	differs := func(queue uint32) bool {
		for _, s := range k.Scoped {
			if slices.Contains(s.Queues, queue) {
				return !bytes.Equal(s.Options, options)
			}
		}
		return !bytes.Equal(fallback, options)
	}
	if !slices.ContainsFunc(d.scopeIDs, differs) {
		return false
	}
	// The whole scope is replaced, so a task keeps at most one set of options for each token.
	var kept []dispatch.ScopedDefaults
	for _, s := range k.Scoped {
		s.Queues = slices.DeleteFunc(slices.Clone(s.Queues), func(id uint32) bool { return slices.Contains(d.scopeIDs, id) })
		if len(s.Queues) > 0 {
			kept = append(kept, s)
		}
	}
	if !bytes.Equal(fallback, options) {
		kept = append(kept, dispatch.ScopedDefaults{Queues: d.scopeIDs, Options: options})
	}
	k.Scoped = kept
	return true
}
