package txn

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Declarations holds the default options that workers have declared for their tasks. It is
// immutable, so caches can compare it by address.
type Declarations struct {
	Options map[[2]string]dag.Options // by namespace and task

	scoped map[[2]string][]scopedOptions // likewise; see dispatch.Kind.Scoped
}

type scopedOptions struct {
	queues  []string
	options dag.Options
}

// Any reports whether any task has defaults.
func (d *Declarations) Any() bool { return len(d.Options) > 0 || len(d.scoped) > 0 }

// In returns a function that looks up the defaults of a task in one namespace, without those that
// apply only in certain queues. The task's default queue is the same either way.
func (d *Declarations) In(namespace string) func(task string) (dag.Options, bool) {
	return func(task string) (dag.Options, bool) {
		o, ok := d.Options[[2]string{namespace, task}]
		return o, ok
	}
}

// ForQueues is like In, but finds the defaults for a step that names the given queue, or "" for
// none.
func (d *Declarations) ForQueues(namespace string) func(task, queue string) (dag.Options, bool) {
	return func(task, queue string) (dag.Options, bool) {
		name := [2]string{namespace, task}
		general, ok := d.Options[name]
		for _, s := range d.scoped[name] {
			if slices.Contains(s.queues, cmp.Or(queue, general.Queue, dag.DefaultQueue)) {
				s.options.Queue = general.Queue
				return s.options, true
			}
		}
		return general, ok
	}
}

// Same reports whether a task has the same defaults in d and other.
func (d *Declarations) Same(other *Declarations, namespace, task string) bool {
	name := [2]string{namespace, task}
	return reflect.DeepEqual(d.Options[name], other.Options[name]) && reflect.DeepEqual(d.scoped[name], other.scoped[name])
}

// Declarations returns the defaults as last applied. It is safe for concurrent use.
func (m *Env) Declarations() *Declarations { return m.declarations.Load() }

// DefaultsChanged marks kinds whose Defaults have changed as dirty, and publishes the new defaults.
func (m *Env) DefaultsChanged(kinds []*dispatch.Kind) {
	if len(kinds) == 0 {
		return
	}
	for _, k := range kinds {
		m.Names.TouchKind(k)
	}
	m.PublishDefaults(m.Declarations(), kinds)
}

// PublishDefaults replaces the current Declarations by a copy of base, which may be nil, updated
// with the defaults of kinds.
func (m *Env) PublishDefaults(base *Declarations, kinds []*dispatch.Kind) {
	next := &Declarations{Options: map[[2]string]dag.Options{}, scoped: map[[2]string][]scopedOptions{}}
	if base != nil {
		next.Options, next.scoped = maps.Clone(base.Options), maps.Clone(base.scoped)
	}
	parse := func(encoded []byte) dag.Options {
		o, err := dag.ParseDefaults(encoded)
		record.Must(err)
		return o
	}
	for _, k := range kinds {
		name := [2]string{k.Namespace, k.Name}
		delete(next.Options, name)
		delete(next.scoped, name)
		if k.Defaults != nil {
			next.Options[name] = parse(k.Defaults)
		}
		for _, s := range k.Scoped {
			one := scopedOptions{options: parse(s.Options)}
			for _, id := range s.Queues {
				one.queues = append(one.queues, m.Names.Queues[id].Name)
			}
			next.scoped[name] = append(next.scoped[name], one)
		}
	}
	m.declarations.Store(next)
}

// DefaultsKey identifies a ResolvedDefaults in the cache.
type DefaultsKey struct {
	job.PlanKey
	Unset string // JobOptions.no_defaults
}

// ResolvedDefaults is the cached result of applying task defaults to one submitted graph.
type ResolvedDefaults struct {
	Key          DefaultsKey
	Declarations *Declarations
	Graph        *dag.Graph // nil: the defaults do not change the graph
	Encoded      []byte
	Hash         record.GraphHash
	JobTimeoutMS int64
}
