package dashboard

import (
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A job's steps are drawn from left to right, each in the column after its last dependency. A map
// is one box.
const (
	boxWidth, boxHeight = 170, 46
	gapX, gapY          = 56, 16
	// maxDrawnSteps limits the drawing. Larger graphs are only listed.
	maxDrawnSteps = 120
)

type graph struct {
	Width, Height int
	Boxes         []box
	Edges         []string // SVG paths
}

type box struct {
	X, Y        int
	Name, State string
	Note        string
	Step        *apiv1.StepStatus
}

// stepAddress returns the page of a step: the task page, or the map page for a map.
func stepAddress(id, ns string, s *apiv1.StepStatus) string {
	page := "task"
	if s.GetKind() == "map" {
		page = "map"
	}
	return address(page, "id", id, "namespace", ns, "step", s.GetName())
}

// layOut positions the steps. It returns nil for a single step, or for too many.
func layOut(steps []*apiv1.StepStatus) *graph {
	if len(steps) < 2 || len(steps) > maxDrawnSteps {
		return nil
	}
	at := map[string]int{}
	columns := map[int]int{} // number of boxes in each column
	g := &graph{}
	for i, s := range steps { // steps are in topological order
		column := 0
		for _, name := range s.GetAfter() {
			if before, ok := at[name]; ok {
				column = max(column, g.Boxes[before].X/(boxWidth+gapX)+1)
			}
		}
		b := box{X: column * (boxWidth + gapX), Y: columns[column] * (boxHeight + gapY), Name: s.GetName(), State: s.GetState(), Step: s}
		columns[column]++
		if s.GetKind() == "signal" {
			b.Note = "signal"
		} else if s.GetKind() != "task" && s.GetTotal() > 0 {
			b.Note = fmt.Sprintf("%d of %d", s.GetSucceeded(), s.GetTotal())
		}
		at[s.GetName()] = i
		g.Boxes = append(g.Boxes, b)
		g.Width, g.Height = max(g.Width, b.X+boxWidth), max(g.Height, b.Y+boxHeight)
		for _, name := range s.GetAfter() {
			if before, ok := at[name]; ok && before != i {
				from := g.Boxes[before]
				x1, y1, x2, y2 := from.X+boxWidth, from.Y+boxHeight/2, b.X, b.Y+boxHeight/2
				bend := x2 - gapX // an edge stays in its row until the gap before the box
				g.Edges = append(g.Edges, fmt.Sprintf("M%d %d H%d C%d %d %d %d %d %d", x1, y1, bend, bend+gapX/2, y1, bend+gapX/2, y2, x2, y2))
			}
		}
	}
	return g
}
