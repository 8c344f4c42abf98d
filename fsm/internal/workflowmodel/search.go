package workflowmodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// point identifies a place where the manual allows several behaviors: the n-th choice for one job
// in one round. Each job has its own numbering, so that changing a choice for one job does not
// renumber those of the others.
type point struct {
	round int
	job   string
	n     int
}

type option struct {
	point
	choice int
}

// choose picks one of n behaviors of a job, or of the cluster if j is nil. The first is the
// default.
func (w *world) choose(j *job, n int) int {
	if n < 2 {
		return 0
	}
	p := point{round: w.round}
	if j != nil {
		p.job = j.name
	}
	p.n = w.asked[p.job]
	w.asked[p.job]++
	chosen := min(w.choices[p], n-1)
	for other := range n {
		if other != chosen {
			w.options = append(w.options, option{p, other})
		}
	}
	return chosen
}

// candidate is a finished replay, with the alternative choices that remain to be tried from it.
type candidate struct {
	choices          map[point]int
	options          []option // the most promising last
	round, explained int
	detours          int // changed choices since the last progress
}

// Check replays h on the model. It returns the idempotency keys of the effects that may remain
// uncompensated, or else the difference of the replay that got furthest. It searches best-first,
// changing one choice at a time, and gives up with a difference after maxReplays. Both results are
// nil if the model could follow h only up to the purge of a job that others still need.
func Check(h History, maxReplays int) (standing map[string]bool, d *Difference) {
	graphs, tried := map[string]*dag.Graph{}, map[string]bool{}
	var all []*candidate
	var best *candidate
	progress := func(a, b *candidate) int { return cmp.Or(a.round-b.round, a.explained-b.explained) }
	for choices, from := (map[point]int{}), (*candidate)(nil); len(all) < maxReplays; {
		w := newWorld(choices, graphs)
		found := w.replay(h)
		if found == nil {
			return w.standing, nil
		}
		c := &candidate{choices: choices, options: w.options, round: w.round, explained: w.explained}
		all = append(all, c)
		if best == nil || progress(c, best) > 0 {
			best, d = c, found
		} else {
			c.detours = from.detours + 1
		}
		// The cost balances two directions of search: changing a choice in an earlier round, and
		// combining several choices that help only together. Replays that got less far cost more.
		cost := func(c *candidate) int {
			return 3*c.detours + min(best.round-c.options[len(c.options)-1].round,
				5) + 2*min(best.round-c.round, 2) + min(progress(best, c), 1)
		}
		choices = nil
		for choices == nil {
			open := slices.DeleteFunc(slices.Clone(all), func(c *candidate) bool { return len(c.options) == 0 })
			if len(open) == 0 {
				return nil, d
			}
			from = slices.MinFunc(open, func(a, b *candidate) int { return cost(a) - cost(b) })
			choices = from.next(tried)
		}
	}
	return nil, d
}

// next removes the most promising option from c, and returns a copy of c.choices with that option
// applied. It returns nil if that combination was tried before.
func (c *candidate) next(tried map[string]bool) map[point]int {
	o := c.options[len(c.options)-1]
	c.options = c.options[:len(c.options)-1]
	choices := maps.Clone(c.choices)
	choices[o.point] = o.choice
	if o.choice == 0 {
		delete(choices, o.point)
	}
	var parts []string
	for p, choice := range choices { // Order-independent: sorted below.
		parts = append(parts, fmt.Sprint(p, choice))
	}
	slices.Sort(parts)
	key := strings.Join(parts, " ")
	if tried[key] || key == "" {
		return nil
	}
	tried[key] = true
	return choices
}
