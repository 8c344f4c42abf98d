package jobindex

import (
	"slices"

	"github.com/fanfold/fanfold/fsm"
)

// ownKey stands for the job's own fairness key in a class. Keys have no control characters.
const ownKey = "\x01"

// class is a summary without the job's ID, times and fairness key.
type class struct {
	fsm.Summary
	otherKeys bool // a step has another fairness key than its job
}

// with returns the summary of a job of this class that has the given fairness key. It overwrites
// and returns the given summary.
func (c *class) with(key string, to *fsm.Summary) *fsm.Summary {
	doing := append(to.Steps[:0], c.Steps...)
	for i := range doing {
		if doing[i].Partition == ownKey {
			doing[i].Partition = key
		}
	}
	*to = c.Summary
	to.Partition, to.Steps = key, doing
	return to
}

// classes numbers the classes of a table. Unused ones stay until the table is dropped.
type classes struct {
	all    []*class
	places map[string]int
	bytes  int

	name  []byte // scratch
	doing []fsm.StepActivity
	seen  map[fsm.StepActivity]bool
}

// of finds or adds the class of a job.
func (cs *classes) of(s *fsm.Summary) int {
	if cs.places == nil {
		cs.places, cs.seen = map[string]int{}, map[fsm.StepActivity]bool{}
	}
	name := cs.name[:0]
	add := func(texts ...string) {
		for _, text := range texts {
			name = append(append(name, text...), 0)
		}
	}
	name = append(name, byte(s.State), byte(s.Whole), 0)
	if s.Errors {
		name[2] = 1
	}
	add(s.Namespace, s.Workflow)
	for _, r := range s.Routes {
		add(r.Queue, r.Task)
	}
	add("")
	cs.doing = cs.doing[:0]
	clear(cs.seen)
	for _, d := range s.Steps {
		d.Step = 0
		if d.Partition == s.Partition {
			d.Partition = ownKey
		}
		if len(s.Steps) > 1 {
			if cs.seen[d] {
				continue
			}
			cs.seen[d] = true
		}
		cs.doing = append(cs.doing, d)
		name = append(name, byte(d.Activity))
		add(d.Queue, d.Task, d.Partition)
	}
	cs.name = name
	if place, ok := cs.places[string(name)]; ok {
		return place
	}
	c := &class{Summary: *s}
	c.Steps = slices.Clone(cs.doing)
	c.otherKeys = slices.ContainsFunc(c.Steps, func(d fsm.StepActivity) bool { return d.Partition != ownKey })
	cs.places[string(name)], cs.all = len(cs.all), append(cs.all, c)
	cs.bytes += 256 + 2*len(name) + 80*(len(c.Routes)+len(c.Steps))
	return len(cs.all) - 1
}
