// Package signalexamples keeps the examples of signals that workers send in their hellos. They are
// not replicated, because every worker repeats its hello to a new leader.
package signalexamples

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"unique"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/signalcheck"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	maxBytes = 64 << 10 // of Hello.signals
	// minPrune is the number of sessions below which Note does not look for closed ones.
	minPrune = 64
)

// program is what the replicas of one application have in common, and so is stored once.
type program struct {
	namespace string
	version   string
	tasks     string // each name stands between two line breaks
	signals   string
}

// Registry is safe for concurrent use. The zero value is empty.
type Registry struct {
	mu       sync.Mutex
	sessions map[uint64]unique.Handle[program] // by session key
	pruneAt  int
	// byName has the distinct examples of each signal in sessions. It is nil when out of date.
	byName map[string][]string
}

// Sessions is the leader's engine.
type Sessions interface {
	// SessionOf returns 0 if no session has the key.
	SessionOf(key uint64) uint64
}

// Note records the accepted hello of the session with a key.
func (r *Registry) Note(open Sessions, key uint64, hello *apiv1.Hello) {
	if hello.GetSignals() == "" || len(hello.GetSignals()) > maxBytes {
		return
	}
	var tasks []string
	for _, kind := range hello.GetKinds() {
		tasks = append(tasks, kind.GetName())
	}
	p := unique.Make(program{
		namespace: convert.NamespaceOrDefault(hello.GetNamespace()),
		version:   hello.GetVersion(),
		tasks:     "\n" + strings.Join(tasks, "\n") + "\n",
		signals:   hello.GetSignals(),
	})
	r.mu.Lock()
	if r.sessions == nil {
		r.sessions = map[uint64]unique.Handle[program]{}
	}
	r.sessions[key] = p
	r.byName = nil
	isDue := len(r.sessions) > max(r.pruneAt, minPrune)
	r.mu.Unlock()
	if isDue {
		r.prune(open)
	}
}

// prune forgets closed sessions, and returns the programs of the others. It asks the engine without
// the lock, so that no hello waits for that.
func (r *Registry) prune(open Sessions) map[unique.Handle[program]]bool {
	r.mu.Lock()
	all := maps.Clone(r.sessions)
	r.mu.Unlock()
	programs := map[unique.Handle[program]]bool{}
	var closed []uint64
	for key, p := range all {
		if open.SessionOf(key) == 0 {
			closed = append(closed, key)
		} else {
			programs[p] = true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range closed {
		delete(r.sessions, key)
		r.byName = nil
	}
	r.pruneAt = 2 * len(r.sessions)
	return programs
}

// Doubts reports whether any worker expects another kind of JSON for a signal. It spares most
// signals the call of Example, which examines every session.
func (r *Registry) Doubts(name string, value []byte) bool {
	rejects := func(example string) bool { return signalcheck.Kinds(example, value) != nil }
	return slices.ContainsFunc(r.index()[name], rejects)
}

// index returns byName, which is never changed once it is built.
func (r *Registry) index() map[string][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byName != nil {
		return r.byName
	}
	r.byName = map[string][]string{}
	seen := map[unique.Handle[program]]bool{}
	for _, p := range r.sessions {
		if seen[p] {
			continue
		}
		seen[p] = true
		for name, example := range p.Value().examples() {
			if !slices.Contains(r.byName[name], string(example)) {
				r.byName[name] = append(r.byName[name], string(example))
			}
		}
	}
	return r.byName
}

// Example returns the example of a signal, or "" if it is unknown. Workers disagree during a deploy
// that changes its type, and then nobody knows which of them will receive it.
func (r *Registry) Example(open Sessions, q *apiv1.DescribeSignalRequest) string {
	agreed := ""
	for p := range r.prune(open) {
		switch example := p.Value().example(q); {
		case example == "":
		case example == "null", agreed != "" && example != agreed:
			return ""
		default:
			agreed = example
		}
	}
	return agreed
}

// example returns "" if the request is not for this program, or it does not declare the signal.
func (p program) example(q *apiv1.DescribeSignalRequest) string {
	runs := func(task string) bool { return strings.Contains(p.tasks, "\n"+task+"\n") }
	switch {
	case p.namespace != convert.NamespaceOrDefault(q.GetNamespace()),
		q.GetVersion() != "" && p.version != q.GetVersion(),
		!slices.ContainsFunc(q.GetTasks(), runs):
		return ""
	}
	return string(p.examples()[q.GetName()])
}

func (p program) examples() (all map[string]json.RawMessage) {
	if json.Unmarshal([]byte(p.signals), &all) != nil {
		return nil
	}
	return all
}
