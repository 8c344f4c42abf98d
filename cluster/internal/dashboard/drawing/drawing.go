// Package drawing turns a job's tree into the geometry of its graph: a card for each step, arrows
// for dependencies, and the graphs of expanded jobs inside their cards. A template renders it as SVG.
package drawing

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/layout"
)

const (
	margin = 20 // around the whole graph
	// maxCards and maxArrows limit the graph of one job after its steps are grouped.
	maxCards  = 1500
	maxArrows = 6000
	arrowHead = 7
)

// Drawing is the graph of one job, or the jobs of one step.
type Drawing struct {
	X, Y, W, H int
	Cards      []*Card
	Arrows     []Arrow // the highlighted ones last, so that they are on top
}

// Arrow is a dependency.
type Arrow struct {
	X, Y  int    // the origin of Path
	Path  string // in SVG's notation
	Class string // one of ArrowClasses
}

// ArrowClasses lists the classes of arrows, in the order in which they are drawn.
var ArrowClasses = []string{"ahead", "reached", "compensation", "critical", "selected"}

// Draw returns the graph of a tree, or nil if it is too large. W and H include the margin.
func Draw(t *jobtree.Tree) *Drawing {
	p := painter{down: t.At.Down, related: map[*jobtree.Node]bool{}}
	if s := t.Selected; s != nil {
		for _, n := range slices.Concat(s.After, s.Dependents()) {
			p.related[n] = true
		}
	}
	d := p.graph(t.Root.Inner)
	if d != nil {
		d.X, d.Y, d.W, d.H = margin, margin, d.W+2*margin, d.H+2*margin
	}
	return d
}

type painter struct {
	down    bool                   // from top to bottom, for a narrow screen
	related map[*jobtree.Node]bool // the selection's dependencies and dependents
}

// turn converts between the layout's coordinates, which run to the right, and the page's.
func (p painter) turn(x, y int) (int, int) {
	if p.down {
		return y, x
	}
	return x, y
}

func (p painter) graph(nodes []*jobtree.Node) *Drawing {
	groups := groupsOf(nodes)
	if len(groups) > maxCards {
		return nil
	}
	links := linksOf(nodes, groups)
	if len(links) > maxArrows {
		return nil
	}
	d := new(Drawing)
	boxes, edges := make([]layout.Box, len(groups)), make([]layout.Edge, len(links))
	for i, g := range groups {
		c := p.card(g)
		d.Cards = append(d.Cards, c)
		boxes[i].W, boxes[i].H = p.turn(c.W, c.H)
	}
	for i, l := range links {
		edges[i] = layout.Edge{From: l.from, To: l.to}
	}
	d.W, d.H = p.turn(layout.Arrange(boxes, edges))
	for i, c := range d.Cards {
		c.X, c.Y = p.turn(boxes[i].X, boxes[i].Y)
	}
	for i, l := range links {
		d.Arrows = append(d.Arrows, Arrow{Path: p.path(edges[i].Runs), Class: classOf(l, groups[l.to].nodes[0])})
	}
	sortArrows(d.Arrows)
	return d
}

func sortArrows(all []Arrow) {
	slices.SortStableFunc(all, func(a, b Arrow) int { return slices.Index(ArrowClasses, a.Class) - slices.Index(ArrowClasses, b.Class) })
}

// contents draws what an expanded node contains.
func (p painter) contents(n *jobtree.Node) *Drawing {
	switch {
	case n.ForEach():
		return p.shelf(n.Inner)
	case n.Function() && !p.down && len(n.Inner) <= largeJob:
		return p.wrapped(n.Inner)
	}
	return p.nested(n.Inner)
}

// wrapped draws the entries of a journal, which mostly follow each other, in lines like a text.
func (p painter) wrapped(entries []*jobtree.Node) *Drawing {
	const perLine, lineGap, indent = 4, 34, 18
	depths := map[*jobtree.Node]int{}
	var lines [][]*jobtree.Node
	for _, n := range entries {
		for _, before := range n.After {
			depths[n] = max(depths[n], depths[before]+1)
		}
		if depths[n]/perLine == len(lines) {
			lines = append(lines, nil)
		}
		lines[depths[n]/perLine] = append(lines[depths[n]/perLine], n)
	}
	if len(lines) == 1 {
		return p.graph(entries)
	}
	d, cards := new(Drawing), map[*jobtree.Node]*Card{}
	for _, nodes := range lines {
		line := p.graph(nodes)
		top := d.H + min(d.H, lineGap)
		for i := range line.Arrows {
			line.Arrows[i].X, line.Arrows[i].Y = indent, top
		}
		for _, c := range line.Cards {
			c.X, c.Y = c.X+indent, c.Y+top
			for _, before := range c.Node.After {
				if from := cards[before]; from != nil && depths[before] == depths[c.Node]-1 && depths[c.Node]%perLine == 0 {
					path := fmt.Sprintf("M%d %dH%dV%dH0V%dH%d", from.X+from.W, from.Y+from.H/2, d.W, top-lineGap/2, c.Y+c.H/2, c.X-arrowHead)
					d.Arrows = append(d.Arrows, Arrow{Path: path, Class: classOf(link{reached: true, critical: c.Node.Previous == before}, c.Node)})
				}
			}
			cards[c.Node] = c
		}
		d.Cards, d.Arrows = append(d.Cards, line.Cards...), append(d.Arrows, line.Arrows...)
		d.W, d.H = max(d.W, line.W+2*indent), top+line.H
	}
	sortArrows(d.Arrows)
	return d
}

// nested draws the graph of a child job. Its compensation goes below, because the width of a nested
// graph adds to that of every graph around it.
func (p painter) nested(nodes []*jobtree.Node) *Drawing {
	last := len(nodes) - 1
	if !nodes[last].Compensation {
		return p.graph(nodes)
	}
	d := p.graph(nodes[:last])
	if d != nil {
		c := p.card(group{nodes: nodes[last:]})
		c.Y = d.H + margin
		d.Cards, d.W, d.H = append(d.Cards, c), max(d.W, c.W), c.Y+c.H
	}
	return d
}

func classOf(l link, to *jobtree.Node) string {
	switch {
	case to.Compensation:
		return "compensation"
	case l.critical:
		return "critical"
	case l.selected:
		return "selected"
	case l.reached:
		return "reached"
	}
	return "ahead"
}

// path joins the straight runs of an edge with curves. It leaves room for the arrow's head.
func (p painter) path(runs []layout.Point) string {
	point := func(x, y int) string {
		x, y = p.turn(x, y)
		return fmt.Sprintf("%d %d", x, y)
	}
	var path strings.Builder
	path.WriteString("M" + point(runs[0].X, runs[0].Y))
	for i := 1; i+1 < len(runs); i += 2 {
		from, to := runs[i], runs[i+1]
		last := i+3 == len(runs)
		if last {
			to.X -= arrowHead + 2
		}
		middle := (from.X + to.X) / 2
		path.WriteString("L" + point(from.X, from.Y) + "C" + point(middle, from.Y) + " " + point(middle, to.Y) + " " + point(to.X, to.Y))
		if last { // the head takes its direction from this piece
			path.WriteString("L" + point(to.X+2, to.Y))
		}
	}
	return path.String()
}

// shelf arranges the jobs of a step, which do not depend on each other, in rows.
func (p painter) shelf(nodes []*jobtree.Node) *Drawing {
	const gap, perRow = 10, 3
	d := new(Drawing)
	x, y, inRow := 0, 0, 0
	for _, n := range nodes {
		if n.Child == nil {
			continue
		}
		c := p.card(group{nodes: []*jobtree.Node{n}})
		if inRow > 0 && (inRow == perRow || p.down || c.Inner != nil || d.Cards[len(d.Cards)-1].Inner != nil) {
			x, y, inRow = 0, d.H+gap, 0
		}
		c.X, c.Y = x, y
		x, inRow = x+c.W+gap, inRow+1
		d.Cards, d.W, d.H = append(d.Cards, c), max(d.W, c.X+c.W), max(d.H, c.Y+c.H)
	}
	return d
}
