package dag

import (
	"maps"
	"slices"
)

// ForVersion reports why a cluster at a version refuses the graph, which was decoded from data; nil: it takes it. Its programs may not know
// what came later, and all replicas have to answer a submission alike.
func (g *Graph) ForVersion(version uint32, data []byte) error {
	const maxRefs = 1_000 // at version 1
	var p problems
	needs := func(since uint32, place *Step, format string, args ...any) {
		if version < since {
			p.addf(place, format+" version %d of the cluster: %s", append(args, since, upgradeRule)...)
		}
	}
	refs := func(place *Step, n int) {
		if n > maxRefs {
			needs(2, place, "refers to %d steps, and more than %d need", n, maxRefs)
		}
	}
	spelled := make(map[string]bool) // a field that they do not know is refused whatever its value, false and null too
	if err := checkKeys(newWindow(Bytes(data)), data, spelled); err != nil {
		return err
	}
	for _, field := range slices.Sorted(maps.Keys(spelled)) {
		needs(fieldsSince[field], nil, "%s needs", field)
	}
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Waits() {
			needs(3, s, "the kind %s needs", s.Kind)
		}
		if s.Kind == StepTask && s.Options.Settled {
			needs(3, s, "settled is for a map, until")
		}
		if version < 5 && s.catchesChildFailure() {
			needs(5, s, "settled and tolerate on a child job need")
		}
		refs(s, len(g.deps[i]))
	}
	named := map[string]bool{}
	g.Output.walk(func(e *Expr) {
		if e.Op == OpStep {
			named[e.Step] = true
		}
	})
	refs(output, len(named))
	return p.join()
}

// ForVersion1 is ForVersion(1, data).
func (g *Graph) ForVersion1(data []byte) error { return g.ForVersion(1, data) }

// fieldsSince are the fields of the stored form that came after version 1, and the version from which programs know them. The operators
// that came later have fields of their own.
var fieldsSince = map[string]uint32{
	"run_all": 2,
	"again":   3,
	"any":     3, "at": 3, "copy_slow": 3, "delay_ms": 3, "detached": 3, "graph": 3, "is": 3, "late_fails": 3, "let_run": 3, "need": 3, "need_milli": 3, "not": 3, "subject": 3, "undo": 3, "until": 3, "when": 3, "within_ms": 3,
	"tolerate_milli": 4,
	"finally":        5,
	"job_timeout_ms": 5, "plan_queue": 5, "plan_scope": 5,
}

const upgradeRule = "when all nodes run this release, say `fanfold cluster upgrade finish`"
