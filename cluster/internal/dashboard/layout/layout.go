// Package layout arranges a directed acyclic graph in layers from left to right, by Sugiyama's
// method: it assigns each box a layer, orders the layers so that few edges cross, and then moves
// each box toward its neighbors.
//
// It runs inside a node, on graphs that users submit, whenever a page refreshes. Each phase
// therefore makes a fixed number of passes instead of seeking an optimum. The result depends only
// on the input, so a live page does not jump.
package layout

import (
	"cmp"
	"math"
	"slices"
)

const (
	minGap    = 40 // between layers; steep links widen it
	maxGap    = 96
	boxGap    = 18 // between two boxes of a layer
	laneGap   = 12 // beside an edge that passes through a layer
	sweeps    = 8
	maxLanes  = 20_000 // edges beyond this many passages are drawn straight, behind the boxes
	boxWeight = 1000   // of a box against a lane: edges bend around boxes, which stay in line
	unplanned = -1
)

// Box is a vertex. The caller sets its size, and Arrange its top left corner.
type Box struct{ W, H, X, Y int }

// Point is a position in the drawing.
type Point struct{ X, Y int }

// Edge connects two boxes by their indexes. Arrange sets Runs.
type Edge struct {
	From, To int
	// Runs holds pairs of points: the horizontal parts of the edge, from its source to its target.
	// The gaps between them are free for curves.
	Runs []Point
}

// slot is a place in a layer: a box, or a lane that the edges of one box take through that layer.
type slot struct {
	height   int
	lane     bool
	layer    int
	order    float64 // position in the layer
	center   float64
	in, out  []*slot
	nextLane *slot
}

// Arrange positions the boxes and routes the edges, and returns the size of the drawing. The edges
// must not form a cycle.
func Arrange(boxes []Box, edges []Edge) (width, height int) {
	if len(boxes) == 0 {
		return 0, 0
	}
	ranks := rank(len(boxes), edges)
	layers, slots := make([][]*slot, slices.Max(ranks)+1), make([]*slot, len(boxes))
	widths := make([]int, len(layers))
	for i, r := range ranks {
		slots[i] = &slot{height: boxes[i].H, layer: r}
		layers[r], widths[r] = append(layers[r], slots[i]), max(widths[r], boxes[i].W)
	}
	routes := addLanes(layers, slots, edges)
	untangle(layers)
	height = align(layers)
	lefts := make([]int, len(layers))
	for r, layer := range layers {
		if r > 0 {
			width += gapBefore(layer)
		}
		lefts[r], width = width, width+widths[r]
	}
	y := func(s *slot) int { return int(math.Round(s.center)) }
	for i, s := range slots {
		boxes[i].X, boxes[i].Y = lefts[s.layer], y(s)-s.height/2
	}
	for i := range edges {
		e, from, to := &edges[i], slots[edges[i].From], slots[edges[i].To]
		e.Runs = []Point{{lefts[from.layer] + boxes[e.From].W, y(from)}, {lefts[from.layer] + widths[from.layer], y(from)}}
		for s, n := from.nextLane, routes[i]; n > 0; s, n = s.nextLane, n-1 {
			e.Runs = append(e.Runs, Point{lefts[s.layer], y(s)}, Point{lefts[s.layer] + widths[s.layer], y(s)})
		}
		e.Runs = append(e.Runs, Point{lefts[to.layer], y(to)}, Point{lefts[to.layer], y(to)})
	}
	return width, height
}

// gapBefore returns the room that the links into a layer need for their curves.
func gapBefore(layer []*slot) int {
	rise := 0.0
	for _, s := range layer {
		for _, from := range s.in {
			rise = max(rise, math.Abs(s.center-from.center))
		}
	}
	return min(maxGap, minGap+int(rise/5))
}

// rank puts each box into the layer after its last predecessor. A box without predecessors goes
// just before its first successor, so that its edges are short.
func rank(boxes int, edges []Edge) []int {
	ranks, waiting, next := make([]int, boxes), make([]int, boxes), make([][]int, boxes)
	for _, e := range edges {
		waiting[e.To]++
		next[e.From] = append(next[e.From], e.To)
	}
	var ready []int
	for i := range boxes {
		if waiting[i] == 0 {
			ready = append(ready, i)
		}
	}
	sources := len(ready)
	for at := 0; at < len(ready); at++ {
		for _, to := range next[ready[at]] {
			ranks[to] = max(ranks[to], ranks[ready[at]]+1)
			if waiting[to]--; waiting[to] == 0 {
				ready = append(ready, to)
			}
		}
	}
	for _, i := range ready[:sources] {
		if len(next[i]) > 0 {
			ranks[i] = ranks[slices.MinFunc(next[i], func(a, b int) int { return ranks[a] - ranks[b] })] - 1
		}
	}
	return ranks
}

// addLanes links the slots, and reserves a lane in each layer that an edge passes through. Edges
// with the same source share their lanes. It returns the number of lanes of each edge.
func addLanes(layers [][]*slot, slots []*slot, edges []Edge) (routes []int) {
	link := func(from, to *slot) { from.out, to.in = append(from.out, to), append(to.in, from) }
	left := maxLanes
	for _, e := range edges {
		at, to := slots[e.From], slots[e.To]
		lanes := to.layer - at.layer - 1
		if lanes > left {
			routes = append(routes, unplanned)
			continue
		}
		left -= lanes
		for range lanes {
			if at.nextLane == nil {
				at.nextLane = &slot{lane: true, layer: at.layer + 1}
				layers[at.layer+1] = append(layers[at.layer+1], at.nextLane)
				link(at, at.nextLane)
			}
			at = at.nextLane
		}
		link(at, to)
		routes = append(routes, lanes)
	}
	return routes
}

// sweep calls f for each layer, forward in even passes and backward in odd ones. neighbors returns
// the slots that a slot is linked to in the layer that was visited before.
func sweep(layers [][]*slot, pass int, f func(layer []*slot, neighbors func(*slot) []*slot)) {
	for i := range layers {
		if pass%2 == 0 {
			f(layers[i], func(s *slot) []*slot { return s.in })
		} else {
			f(layers[len(layers)-1-i], func(s *slot) []*slot { return s.out })
		}
	}
}

// untangle sorts each layer by the mean position of its slots' neighbors, and keeps the pass that
// has the fewest crossings.
func untangle(layers [][]*slot) {
	number := func(layer []*slot) {
		for i, s := range layer {
			s.order = (float64(i) + .5) / float64(len(layer))
		}
	}
	best, fewest := make([][]*slot, len(layers)), math.MaxInt
	for _, layer := range layers {
		number(layer)
	}
	for pass := 0; pass < sweeps && fewest > 0; pass++ {
		sweep(layers, pass, func(layer []*slot, neighbors func(*slot) []*slot) {
			for _, s := range layer {
				s.order = mean(neighbors(s), s.order, func(n *slot) float64 { return n.order })
			}
			slices.SortStableFunc(layer, func(a, b *slot) int { return cmp.Compare(a.order, b.order) })
			number(layer)
		})
		if n := crossings(layers); n < fewest {
			fewest = n
			for i := range layers {
				best[i] = slices.Clone(layers[i])
			}
		}
	}
	copy(layers, best)
}

func mean(slots []*slot, otherwise float64, of func(*slot) float64) float64 {
	if len(slots) == 0 {
		return otherwise
	}
	sum := 0.0
	for _, s := range slots {
		sum += of(s)
	}
	return sum / float64(len(slots))
}

// crossings counts the pairs of links that cross, with a Fenwick tree over the next layer.
func crossings(layers [][]*slot) (n int) {
	for r := range len(layers) - 1 {
		size := len(layers[r+1])
		tree, seen := make([]int, size+1), 0
		place := func(s *slot) int { return int(s.order*float64(size)) + 1 }
		for _, s := range layers[r] {
			for _, to := range s.out {
				n += seen
				for i := place(to); i > 0; i -= i & -i {
					n -= tree[i]
				}
			}
			for _, to := range s.out {
				seen++
				for i := place(to); i <= size; i += i & -i {
					tree[i]++
				}
			}
		}
	}
	return n
}

// align gives each slot its vertical position, and returns the height of the drawing.
func align(layers [][]*slot) int {
	for _, layer := range layers {
		spread(layer)
	}
	for pass := range sweeps + 1 { // it ends with a forward pass, which straightens what follows a box
		sweep(layers, pass, func(layer []*slot, neighbors func(*slot) []*slot) {
			for _, s := range layer {
				near := neighbors(s)
				if boxes := slices.DeleteFunc(slices.Clone(near), func(n *slot) bool { return n.lane }); !s.lane && len(boxes) > 0 {
					near = boxes // an edge that bypasses a chain of boxes must not bend the chain
				}
				s.center = mean(near, s.center, func(n *slot) float64 { return n.center })
			}
			spread(layer)
		})
	}
	top, bottom := math.Inf(1), math.Inf(-1)
	for _, s := range slices.Concat(layers...) {
		top, bottom = min(top, s.center-float64(s.height)/2), max(bottom, s.center+float64(s.height)/2)
	}
	for _, s := range slices.Concat(layers...) {
		s.center -= top
	}
	return int(math.Ceil(bottom - top))
}

// spread moves the slots of a layer apart until none overlap, by as little as possible. Slots that
// collide are pooled into a block, which stands at the weighted mean of where they want to be.
func spread(layer []*slot) {
	type block struct {
		first       int
		sum, weight float64
	}
	offsets := make([]float64, len(layer)) // of each center, if the whole layer were packed tightly
	var blocks []block
	for i, s := range layer {
		if i > 0 {
			gap := boxGap
			if s.lane || layer[i-1].lane {
				gap = laneGap
			}
			offsets[i] = offsets[i-1] + float64(layer[i-1].height+s.height)/2 + float64(gap)
		}
		b := block{first: i, weight: 1}
		if !s.lane {
			b.weight = boxWeight
		}
		b.sum = (s.center - offsets[i]) * b.weight
		for len(blocks) > 0 {
			last := blocks[len(blocks)-1]
			if last.sum/last.weight <= b.sum/b.weight {
				break
			}
			b, blocks = block{last.first, last.sum + b.sum, last.weight + b.weight}, blocks[:len(blocks)-1]
		}
		blocks = append(blocks, b)
	}
	for i, end := len(blocks)-1, len(layer); i >= 0; i, end = i-1, blocks[i].first {
		for at := blocks[i].first; at < end; at++ {
			layer[at].center = blocks[i].sum/blocks[i].weight + offsets[at]
		}
	}
}
