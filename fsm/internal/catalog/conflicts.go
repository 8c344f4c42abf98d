package catalog

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Conflict is a name for which workers have different graphs.
type Conflict struct {
	Name   string
	Graphs []Holders // the current one first
}

// Holders are the workers that have one graph.
type Holders struct {
	Workers uint64
	Oldest  string // the name of the one that connected first
	SinceMS int64  // when it did, in wall time
}

func (h *Holders) add(other Holders) {
	if h.Workers == 0 || other.SinceMS < h.SinceMS {
		h.Oldest = other.Oldest
		h.SinceMS = other.SinceMS
	}
	h.Workers += other.Workers
}

// GraphConflicts lists the workflows of a namespace that have several graphs, by name.
func (v View) GraphConflicts(namespace string) (all []Conflict, err error) {
	defer record.Catch(&err)
	releases := v.holdersOfReleases(namespace)
	if len(releases) < 2 {
		return nil, nil
	}
	holders := map[string]Holders{} // by the key of a definition
	for _, at := range slices.Sorted(maps.Keys(releases)) {
		for _, k := range decodeRelease(v.Disk.Get([]byte(at))).definitions {
			holders[string(k)] = *releases[at]
		}
	}
	var positions map[string]int // of the graphs of the latest name
	v.each(key(partDefinition, namespace, ""), func(k, b []byte) {
		w := decodeWorkflow(b)
		if w.Graph == nil { // a task never replaces a workflow
			return
		}
		if len(all) == 0 || all[len(all)-1].Name != w.Name {
			all = append(all, Conflict{Name: w.Name})
			positions = map[string]int{}
		}
		c := &all[len(all)-1]
		if _, seen := positions[string(w.Graph)]; !seen {
			positions[string(w.Graph)] = len(c.Graphs)
			c.Graphs = append(c.Graphs, Holders{})
		}
		c.Graphs[positions[string(w.Graph)]].add(holders[string(k)])
	})
	return slices.DeleteFunc(all, func(c Conflict) bool { return len(c.Graphs) < 2 }), nil
}

// holdersOfReleases returns the workers of a namespace by the keys of their releases.
func (v View) holdersOfReleases(namespace string) map[string]*Holders {
	all := map[string]*Holders{}
	prefix := key(partRelease, namespace, "")
	v.each([]byte{record.TagCatalog, partSession}, func(k, at []byte) {
		if !bytes.HasPrefix(at, prefix) {
			return
		}
		id := record.BigEndian.Uint64(k[2:])
		s := dispatch.DecodeSession(id, v.Disk.Get(record.KeySession(id)))
		h := cmp.Or(all[string(at)], new(Holders))
		h.add(Holders{Workers: 1, Oldest: s.Worker, SinceMS: v.State.Shown(s.OpenedMS)})
		all[string(at)] = h
	})
	return all
}
