package txn

import (
	"maps"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
)

// Declarations holds the default options that workers have declared for their tasks. It is
// immutable, so caches can compare it by address.
type Declarations struct {
	Options map[[2]string]dag.Options // by namespace and task
}

// Any reports whether any task has defaults.
func (d *Declarations) Any() bool { return len(d.Options) > 0 }

// In returns a function that looks up the defaults of a task in one namespace.
func (d *Declarations) In(namespace string) func(task string) (dag.Options, bool) {
	return func(task string) (dag.Options, bool) {
		o, ok := d.Options[[2]string{namespace, task}]
		return o, ok
	}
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
	m.PublishDefaults(m.Declarations().Options, kinds)
}

// PublishDefaults replaces the current Declarations by a copy of base, updated with the defaults of
// kinds.
func (m *Env) PublishDefaults(base map[[2]string]dag.Options, kinds []*dispatch.Kind) {
	next := make(map[[2]string]dag.Options, len(base))
	maps.Copy(next, base)
	for _, k := range kinds {
		if name := [2]string{k.Namespace, k.Name}; k.Defaults == nil {
			delete(next, name)
		} else {
			o, err := dag.ParseDefaults(k.Defaults)
			record.Must(err)
			next[name] = o
		}
	}
	m.declarations.Store(&Declarations{next})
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
