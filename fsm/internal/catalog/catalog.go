// Package catalog stores the workflows that workers register, so that they can be started by name.
//
// Workers that register the same workflows are one release, which is stored once. The current
// definition of a name is that of the release that appeared last, among those that still have a
// worker that is not shutting down. If the latest announcement decided instead, an old worker that
// restarts would undo a deploy, and a canary would stay current after it was stopped.
//
// When the last worker of a name leaves, its definition is retired: it stays current, so that jobs
// can be submitted while the workers are down, until it is deleted or the namespace needs the room.
package catalog

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Limits, by Size.
const (
	MaxReleaseBytes   = 2 << 20
	maxNamespaceBytes = 32 << 20
)

// Size is what a definition counts toward the limits. The fixed part limits their number.
func Size(w *fsmpb.Workflow) uint64 {
	return uint64(1<<10 + len(w.Graph) + len(w.Options) + len(w.Example))
}

// Announce adds a session to a release. The leader has checked the graphs and the worker's scope.
//
// Refusals: NOT_FOUND (the session has ended), CONFLICT (the workflows are left out, and no session
// has the release), INVALID, TOO_LARGE.
//
// If repeated: nothing changes, because only a session's first announcement counts.
func Announce(t *txn.Tx, c *fsmpb.AnnounceWorkflows) txn.Answer {
	if r := txn.RequireVersion(t, meta.VersionCatalog, "announcing workflows needs"); r != nil {
		return txn.Answer{Refusal: r}
	}
	s := t.Env.Session(c.Session)
	switch {
	case s == nil:
		return txn.Reject(refusal.CodeNotFound, "session %d has ended: open a new one", c.Session)
	case len(c.Release) != releaseIDBytes:
		return txn.Reject(refusal.CodeInvalid, "a release has 16 bytes")
	case s.Draining || t.Get(keySession(s.ID)) != nil:
		return txn.Answer{}
	}
	at := key(partRelease, s.Namespace, string(c.Release))
	r := decodeRelease(t.Get(at))
	if r.sessions == 0 {
		var refused *refusal.Refusal
		if r.definitions, refused = open(t, s.Namespace).add(c.Workflows); refused != nil {
			return txn.Answer{Refusal: refused}
		}
	}
	r.sessions++
	t.Spend(txn.KeyCost + len(r.definitions)/8)
	t.Set(at, r.encode())
	t.Set(keySession(s.ID), bytes.Clone(at))
	joinVersion(t, s, at)
	return txn.Answer{}
}

// Withdraw removes a session that drains or ends from its release, if it has one.
func Withdraw(t *txn.Tx, session uint64) {
	s := t.Env.Session(session)
	if s == nil || !t.Since(meta.VersionCatalog) {
		return
	}
	at := bytes.Clone(t.Get(keySession(session)))
	if at == nil {
		return
	}
	t.Del(keySession(session))
	r := decodeRelease(t.MustGet(at))
	leaveVersion(t, s, at, r)
	if r.sessions--; r.sessions > 0 {
		t.Set(at, r.encode())
		return
	}
	t.Del(at)
	open(t, s.Namespace).remove(r.definitions)
}

// Delete removes the retired definition of a name, and those that are archived for pinned jobs.
// Jobs and schedules have their own copies of the graph.
//
// Refusals: NOT_FOUND, CONFLICT (a worker has registered the name).
func Delete(t *txn.Tx, c *fsmpb.DeleteWorkflow) txn.Answer {
	if r := txn.RequireVersion(t, meta.VersionDeleteNames, "deleting a workflow needs"); r != nil {
		return txn.Answer{Refusal: r}
	}
	name := refusal.Truncate(c.Name, 255)
	if first(t, definitionsOf(c.Namespace, c.Name)) != nil {
		return txn.Reject(refusal.CodeConflict, "workflow %q still has workers: stop them first", name)
	}
	retired := decodeWorkflow(t.Get(key(partRetired, c.Namespace, c.Name)))
	if retired == nil {
		return txn.Reject(refusal.CodeNotFound,
			"there is no retired workflow %q: `fanfold workflow list` shows those with 0 workers", name)
	}
	e := open(t, c.Namespace)
	e.forget(retired)
	e.save()
	e.unarchive(c.Name)
	return txn.Answer{}
}

// RemoveSome deletes up to limit retired or archived records of a namespace, and counts them.
func RemoveSome(t *txn.Tx, namespace string, limit int) (removed int) {
	if !t.Since(meta.VersionCatalog) {
		return 0
	}
	n := open(t, namespace)
	for ; removed < limit && n.retired > 0; removed++ {
		n.evict()
	}
	if removed > 0 {
		n.save()
	}
	return removed + n.shrinkArchive(limit-removed)
}

// Current returns the graph and the job options of a name, or nil if it is unknown. version is
// that of a pinned job, whose workers take precedence.
func Current(t *txn.Tx, namespace, name, version string) (graph, options []byte) {
	if version != "" && t.Since(meta.VersionPinnedGraphs) {
		if w := readerOf(t).ofVersion(namespace, name, version); w != nil {
			return GraphOf(w), w.Options
		}
	}
	w := first(t, definitionsOf(namespace, name))
	if w == nil {
		w = decodeWorkflow(t.Get(key(partRetired, namespace, name)))
	}
	if w == nil {
		return nil, nil
	}
	return GraphOf(w), w.Options
}

// GraphOf returns the graph of a definition's jobs. A task gets its options from its defaults.
func GraphOf(w *fsmpb.Workflow) []byte {
	if len(w.Graph) > 0 {
		return w.Graph
	}
	b := dag.NewBuilder(w.Name)
	b.Output(b.Task(w.Name, dag.Step{Task: w.Name, Input: dag.Input()}))
	graph, err := b.Build()
	if err != nil {
		return nil
	}
	return dag.Encode(graph)
}

func first(t *txn.Tx, prefix []byte) (w *fsmpb.Workflow) {
	t.Ascend(prefix, record.PrefixEnd(prefix), 1, func(_, b []byte) { w = decodeWorkflow(b) })
	return w
}

// editor changes the definitions of a namespace.
type editor struct {
	t         *txn.Tx
	namespace string
	usage
}

func open(t *txn.Tx, namespace string) *editor {
	return &editor{t, namespace, decodeUsage(t.Get(key(partUsage, namespace, "")))}
}

func (e *editor) save() {
	if at := key(partUsage, e.namespace, ""); e.live+e.retired == 0 {
		e.t.Del(at)
	} else {
		e.t.Set(at, e.encode())
	}
}

func (e *editor) spend(w *fsmpb.Workflow) {
	e.t.Spend(3*txn.KeyCost + int(Size(w))/txn.WriteBytesPerCost)
}

// add stores the definitions of a new release, and returns their keys.
func (e *editor) add(all []*fsmpb.Workflow) (keys [][]byte, r *refusal.Refusal) {
	var size uint64
	for i, w := range all {
		if !dag.ValidName(w.GetName()) || (i > 0 && w.Name <= all[i-1].Name) {
			return nil, refusal.New(refusal.CodeInvalid, "workflows must have valid names, in ascending order")
		}
		size += Size(w)
	}
	switch {
	case size == 0:
		return nil, refusal.New(refusal.CodeConflict, "no session has this release: send its workflows")
	case size > MaxReleaseBytes || e.live+size > maxNamespaceBytes:
		return nil, refusal.New(refusal.CodeTooLarge, "workflows are limited to %d MiB for a worker, and %d MiB for a namespace",
			MaxReleaseBytes>>20, maxNamespaceBytes>>20)
	}
	e.live += size
	e.releases++
	for _, w := range all {
		if old := decodeWorkflow(e.t.Get(key(partRetired, e.namespace, w.Name))); old != nil {
			e.forget(old)
		}
		e.spend(w)
		keys = append(keys, keyDefinition(e.namespace, w, e.releases))
		e.t.Set(keys[len(keys)-1], encodeWorkflow(w))
	}
	for e.live+e.retired > maxNamespaceBytes {
		e.evict()
	}
	e.save()
	return keys, nil
}

// remove deletes the definitions of a release that has ended, and retires those without a successor.
func (e *editor) remove(keys [][]byte) {
	for _, k := range keys {
		w := decodeWorkflow(e.t.MustGet(k))
		e.spend(w)
		e.t.Del(k)
		e.live -= Size(w)
		if first(e.t, definitionsOf(e.namespace, w.Name)) == nil {
			e.t.Set(key(partRetired, e.namespace, w.Name), encodeWorkflow(w))
			e.retired += Size(w)
		}
	}
	e.save()
}

func (e *editor) evict() { e.forget(first(e.t, key(partRetired, e.namespace, ""))) }

func (e *editor) forget(retired *fsmpb.Workflow) {
	e.spend(retired)
	e.t.Del(key(partRetired, e.namespace, retired.Name))
	e.retired -= Size(retired)
}
