package catalog

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// View adds this package's queries to a kernel view.
type View struct{ *kernel.View }

// Listed is something that can be started by name.
type Listed struct {
	Name    string
	Task    bool
	Workers uint32
}

func (v View) scan(prefix []byte, f func(key, value []byte) bool) {
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), f)
}

func (v View) each(prefix []byte, f func(key, value []byte)) {
	v.scan(prefix, func(k, b []byte) bool {
		f(k, b)
		return true
	})
}

// HasRelease reports whether a session has announced a release.
func (v View) HasRelease(namespace string, release []byte) (has bool, err error) {
	defer record.Catch(&err)
	return v.Disk.Get(key(partRelease, namespace, string(release))) != nil, nil
}

// Workflow returns the current definition of a name, or ErrNotFound. Any task that a worker has
// offered has one.
func (v View) Workflow(namespace, name string) (w *fsmpb.Workflow, err error) {
	defer record.Catch(&err)
	v.scan(definitionsOf(namespace, name), func(_, b []byte) bool {
		w = decodeWorkflow(b)
		return false
	})
	if w == nil {
		w = decodeWorkflow(v.Disk.Get(key(partRetired, namespace, name)))
	}
	if w == nil {
		v.scan([]byte{record.TagKind}, func(_, b []byte) bool {
			if k := dispatch.DecodeKind(0, b); k.Name == name && k.Namespace == namespace && k.Home != "" {
				w = &fsmpb.Workflow{Name: name}
			}
			return w == nil
		})
	}
	if w == nil {
		return nil, job.ErrNotFound
	}
	return w, nil
}

// PinnedWorkflow is Workflow for a job that is pinned to a version, whose workers take precedence.
func (v View) PinnedWorkflow(namespace, name, version string) (_ *fsmpb.Workflow, err error) {
	defer record.Catch(&err)
	if version != "" {
		if w := (reader{v.Disk.Get, v.each}).ofVersion(namespace, name, version); w != nil {
			return w, nil
		}
	}
	return v.Workflow(namespace, name)
}

// Workflows lists, by name, what has been announced and the tasks of the workers that announce
// nothing. Tasks that are only steps of an announced workflow are left out.
func (v View) Workflows(namespace string) (_ []*Listed, err error) {
	defer record.Catch(&err)
	all := map[string]*Listed{}
	add := func(name string, task bool, workers uint32) {
		if all[name] == nil {
			all[name] = &Listed{Name: name, Task: task}
		}
		all[name].Workers += workers
	}
	sessions := map[string]uint32{} // by the key of a definition
	v.scan(key(partRelease, namespace, ""), func(_, b []byte) bool {
		r := decodeRelease(b)
		for _, k := range r.definitions {
			sessions[string(k)] = uint32(r.sessions)
		}
		return true
	})
	for _, part := range []byte{partDefinition, partRetired} {
		v.scan(key(part, namespace, ""), func(k, b []byte) bool {
			w := decodeWorkflow(b)
			add(w.Name, w.Graph == nil, sessions[string(k)])
			return true
		})
	}
	v.scan([]byte{record.TagSession}, func(k, b []byte) bool {
		s := dispatch.DecodeSession(record.BigEndian.Uint64(k[1:]), bytes.Clone(b))
		if s.Namespace == namespace && !s.Draining && v.Disk.Get(keySession(s.ID)) == nil {
			for _, kind := range s.Kinds {
				add(kind.Name, true, 1)
			}
		}
		return true
	})
	return slices.SortedFunc(maps.Values(all), func(a, b *Listed) int { return strings.Compare(a.Name, b.Name) }), nil
}
