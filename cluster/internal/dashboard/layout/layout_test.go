package layout

import (
	"image"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// randomGraph returns an acyclic graph whose boxes are in no particular order.
func randomGraph(seed uint64, n int) ([]Box, []Edge) {
	r := rand.New(rand.NewPCG(seed, 0))
	boxes, order := make([]Box, n), r.Perm(n)
	var edges []Edge
	for i := range n {
		boxes[i] = Box{W: 100 + r.IntN(300), H: 40 + r.IntN(200)}
		for _, before := range r.Perm(min(i, 15))[:min(i, r.IntN(4))] {
			edges = append(edges, Edge{From: order[i-1-before], To: order[i]})
		}
	}
	return boxes, edges
}

func area(b Box) image.Rectangle { return image.Rect(b.X, b.Y, b.X+b.W, b.Y+b.H) }

func TestArrange_NothingOverlapsAndEdgesRunForward(t *testing.T) {
	for seed := range uint64(60) {
		boxes, edges := randomGraph(seed, 1+int(seed*seed/20))
		width, height := Arrange(boxes, edges)
		for i, b := range boxes {
			if !area(b).In(image.Rect(0, -1, width, height+1)) { // positions are rounded
				t.Fatalf("seed %d: %v is outside %d x %d", seed, b, width, height)
			}
			if j := slices.IndexFunc(boxes[:i], func(o Box) bool { return area(o).Overlaps(area(b)) }); j >= 0 {
				t.Fatalf("seed %d: %v overlaps %v", seed, b, boxes[j])
			}
		}
		for _, e := range edges {
			from, to := boxes[e.From], boxes[e.To]
			if e.Runs[0] != (Point{from.X + from.W, from.Y + from.H/2}) || e.Runs[len(e.Runs)-1] != (Point{to.X, to.Y + to.H/2}) {
				t.Fatalf("seed %d: %v does not connect %v and %v", seed, e.Runs, from, to)
			}
			for i, b := range e.Runs[1:] {
				a := e.Runs[i]
				swept := image.Rect(a.X, min(a.Y, b.Y), b.X, max(a.Y, b.Y)+1)
				if b.X < a.X || slices.ContainsFunc(boxes, func(box Box) bool { return area(box).Overlaps(swept) }) {
					t.Fatalf("seed %d: the edge runs backward or through a box between %v and %v", seed, a, b)
				}
			}
		}
	}
}

func TestArrange_TreesHaveNoCrossings(t *testing.T) {
	for seed := range uint64(30) {
		r := rand.New(rand.NewPCG(seed, 0))
		boxes, order := slices.Repeat([]Box{{W: 100, H: 40}}, 40), r.Perm(40)
		var edges []Edge
		for i := 1; i < len(boxes); i++ {
			edges = append(edges, Edge{From: order[r.IntN(i)], To: order[i]})
		}
		Arrange(boxes, edges)
		for _, a := range edges {
			for _, b := range edges {
				if boxes[a.From].X == boxes[b.From].X && boxes[a.From].Y < boxes[b.From].Y && boxes[a.To].Y > boxes[b.To].Y {
					t.Fatalf("seed %d: %v crosses %v", seed, a, b)
				}
			}
		}
	}
}

func TestArrange_AChainStaysStraightBesideAShortcut(t *testing.T) {
	boxes := slices.Repeat([]Box{{W: 100, H: 40}}, 4)
	Arrange(boxes, []Edge{{From: 0, To: 1}, {From: 1, To: 2}, {From: 2, To: 3}, {From: 0, To: 3}})
	if slices.ContainsFunc(boxes, func(b Box) bool { return b.Y != boxes[0].Y }) {
		t.Errorf("%v", boxes)
	}
}

func TestArrange_IsRepeatable(t *testing.T) {
	boxes, edges := randomGraph(1, 200)
	again, edgesAgain := randomGraph(1, 200)
	Arrange(boxes, edges)
	Arrange(again, edgesAgain)
	if diff := cmp.Diff(boxes, again) + cmp.Diff(edges, edgesAgain); diff != "" {
		t.Error(diff)
	}
}

// A chain in which every step also feeds the last needs lanes in proportion to its length squared.
func TestArrange_LimitsTheLanes(t *testing.T) {
	const n = 600
	boxes := slices.Repeat([]Box{{W: 100, H: 40}}, n)
	var edges []Edge
	for i := range n - 2 {
		edges = append(edges, Edge{From: i, To: i + 1}, Edge{From: i, To: n - 1})
	}
	edges = append(edges, Edge{From: n - 2, To: n - 1})
	Arrange(boxes, edges)
	lanes := 0
	for _, e := range edges {
		lanes += len(e.Runs)/2 - 2
	}
	if lanes > maxLanes || lanes < maxLanes/2 {
		t.Errorf("%d lanes", lanes)
	}
}
