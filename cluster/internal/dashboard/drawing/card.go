package drawing

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/cluster/internal/humanize"
)

// The sizes of a card, in pixels. The template places its texts accordingly.
const (
	padding     = 12
	minWidth    = 176
	maxWidth    = 290
	titleLeft   = 36 // after the symbol
	toggleWidth = 28
	tookWidth   = 68
	plainHeight = 56
	barHeight   = 86 // of a card with a progress bar
	cellSize    = 17
	maxCells    = 2000 // of one group; those that need attention come first
)

// Card is a step, a job or a group of steps.
type Card struct {
	X, Y, W, H        int
	Node              *jobtree.Node // nil for a group
	Look              jobtree.Look
	Title, What, Took string

	Progress    string // "" if the card has no progress bar
	Bar         []Segment
	Trouble     string
	TroubleLook jobtree.Look

	Cells    []Cell   // the steps of a group
	Sequence bool     // the cells depend on each other
	Inner    *Drawing // what an expanded node contains
}

// Segment is a part of a progress bar.
type Segment struct {
	X, W int
	Look jobtree.Look
}

// Cell is a step in a group.
type Cell struct {
	X, Y int
	*jobtree.Node
	Related bool // it is a dependency or a dependent of the selection
}

// Right returns the position at which texts on the right end.
func (c *Card) Right() int { return c.W - padding }

// BarWidth returns the length of the whole progress bar.
func (c *Card) BarWidth() int { return c.W - 2*padding }

// WellWidth and WellHeight return the size of the area behind Inner.
func (c *Card) WellWidth() int  { return c.W - 10 }
func (c *Card) WellHeight() int { return c.H - barHeight - 5 }

func (p painter) card(g group) *Card {
	if len(g.nodes) > 1 {
		return p.groupCard(g)
	}
	n := g.nodes[0]
	c := &Card{Node: n, Look: n.Look(), Title: n.Name(), What: n.What(), Took: n.Took(), H: plainHeight}
	reserved := 0
	if n.Job == nil { // see jobtree.OfGraph
		if n.HasItems() {
			c.What = n.Step.GetKind() + " " + c.What
		}
	} else if n.Entry != nil { // a call to a task has no progress to show
		if n.Expandable() {
			reserved = toggleWidth
		}
		if n.Open {
			c.H = barHeight
		}
	} else if n.Step == nil || n.Function() || slices.Contains([]string{"job", "jobs", "expand"}, n.Step.GetKind()) {
		reserved, c.H = toggleWidth, barHeight // also before the child starts, so that the card keeps its size
	} else if n.HasItems() {
		c.H = barHeight
	}
	c.W = c.naturalWidth(reserved)
	if n.Open {
		c.Inner = p.contents(n)
	}
	if c.Inner != nil {
		c.W = max(c.W, c.Inner.W+2*padding+10)
		c.Inner.X, c.Inner.Y = (c.W-c.Inner.W)/2, c.H+padding
		c.H += c.Inner.H + 2*padding + 5
	}
	progress := n.Progress()
	switch attempts := len(n.Trace.Attempts); {
	case n.Entry != nil && !n.Open:
	case progress != nil && (progress.Total > 0 || c.Look == jobtree.Succeeded):
		c.setProgress(progress)
		if shown := uint64(len(c.innerCards())); n.ForEach() && shown > 0 && shown < n.Trace.ChildCount {
			c.Progress += fmt.Sprintf(", %d shown", shown)
		}
	case c.H >= barHeight:
		c.Progress = "not started"
	case c.Look == jobtree.Retrying:
		c.What = humanize.Plural(uint64(n.Step.GetAttempts()), "failed attempt")
	case attempts > 1:
		c.What = humanize.Plural(uint64(max(attempts, int(n.Step.GetAttempts()))), "attempt")
	}
	if c.Took == "" && n.Waited() != "" {
		c.What, c.Took = string(c.Look), n.Waited()
	}
	c.fitTexts(reserved)
	return c
}

func (c *Card) innerCards() []*Card {
	if c.Inner == nil {
		return nil
	}
	return c.Inner.Cards
}

func (p painter) groupCard(g group) *Card {
	first, count := g.nodes[0], uint64(len(g.nodes))
	c := &Card{Look: jobtree.Tally(g.nodes)[0].Look, Title: humanize.Plural(count, "step"), What: "in parallel"}
	if !slices.ContainsFunc(g.nodes, func(n *jobtree.Node) bool { return taskOf(n) != taskOf(first) }) {
		c.Title = taskOf(first)
	}
	if g.sequence {
		c.What, c.Sequence = "in sequence", true
		if at := slices.IndexFunc(g.nodes, func(n *jobtree.Node) bool { return n.Look() == c.Look }); at > 0 {
			c.What += ", at " + g.nodes[at].Name()
		}
	}
	shown := g.nodes
	if len(shown) > maxCells {
		dull := func(n *jobtree.Node) bool { return n.Look() == jobtree.Succeeded || n.Look() == jobtree.Blocked }
		notable := slices.DeleteFunc(slices.Clone(shown), dull)
		shown = slices.Concat(notable, slices.DeleteFunc(slices.Clone(shown), func(n *jobtree.Node) bool { return !dull(n) }))
		shown, c.What = shown[:maxCells], humanize.Count(maxCells)+" shown"
	}
	columns := int(math.Ceil(math.Sqrt(float64(len(shown)) * 1.6)))
	if p.down {
		columns = min(columns, 17) // the width of a phone
	}
	c.W = max((&Card{Title: c.Title}).naturalWidth(0), columns*cellSize+2*padding)
	columns = (c.W - 2*padding + 3) / cellSize
	for i, n := range shown {
		c.Cells = append(c.Cells, Cell{padding + i%columns*cellSize, barHeight + i/columns*cellSize, n, p.related[n]})
	}
	c.H = c.Cells[len(shown)-1].Y + cellSize + padding - 3
	began, ended := int64(math.MaxInt64), int64(0)
	for _, n := range g.nodes {
		if n.BeganMS != 0 {
			began, ended = min(began, n.BeganMS), max(ended, n.EndedMS)
		}
	}
	if ended != 0 {
		c.Took = jobtree.Duration(ended - began)
	}
	c.setProgress(jobtree.ProgressOf(g.nodes))
	c.fitTexts(0)
	return c
}

// setProgress draws the progress bar. A part that is not empty stays visible however small it is.
func (c *Card) setProgress(p *jobtree.Progress) {
	const minSegment = 3
	c.Progress = p.String()
	c.TroubleLook, c.Trouble = p.Trouble()
	if textWidth(c.Progress+c.Trouble, smallFont)+padding > c.BarWidth() {
		c.Progress = fmt.Sprintf("%d%%", p.Done*100/max(1, p.Total))
	}
	parts := slices.DeleteFunc(slices.Clone(p.Parts), func(part jobtree.Count) bool { return part.N == 0 })
	if p.Parts == nil && c.Look != jobtree.Queued && c.Look != jobtree.Blocked {
		c.Bar = []Segment{{padding, c.BarWidth(), c.Look}}
	}
	x, sum, scale := padding, uint64(0), float64(c.BarWidth()-minSegment*len(parts))/float64(max(1, p.Total))
	for i, part := range parts {
		sum += part.N
		end := padding + minSegment*(i+1) + int(math.Round(float64(min(sum, p.Total))*scale))
		c.Bar, x = append(c.Bar, Segment{x, end - x, part.Look}), end
	}
}

// The sizes of the fonts, in pixels. The title's is larger than in the style sheet, because it is bold.
const (
	titleFont = 15
	smallFont = 12
)

func (c *Card) naturalWidth(reserved int) int {
	width := max(titleLeft+textWidth(c.Title, titleFont)+tookWidth, padding+textWidth(c.What, smallFont)+reserved) + padding
	return min(maxWidth, max(minWidth, width))
}

func (c *Card) fitTexts(reserved int) {
	if words := strings.Fields(c.Took); len(words) > 3 && titleLeft+textWidth(c.Title, titleFont)+textWidth(c.Took+" ", smallFont) > c.Right() {
		c.Took = strings.Join(words[:len(words)-2], " ") // without the smaller unit
	}
	c.Title = shorten(c.Title, titleFont, c.W-titleLeft-padding-textWidth(c.Took+" ", smallFont))
	c.What = shorten(c.What, smallFont, c.W-2*padding-reserved)
}

// textWidth estimates the width of a text. The server cannot know the font, so it assumes a wide one.
func textWidth(text string, font float64) int {
	ems := 0.0
	for _, r := range text {
		switch {
		case strings.ContainsRune("ijlI.,:/-ftr ", r):
			ems += .36
		case strings.ContainsRune("mwMW…", r):
			ems += .95
		case r >= 'A' && r <= 'Z':
			ems += .72
		default:
			ems += .62
		}
	}
	return int(math.Ceil(ems * font))
}

// shorten removes the middle of a text until it fits. Generated names differ at their ends.
func shorten(text string, font float64, width int) string {
	runes := []rune(text)
	for keep := min(len(runes)-1, 64); keep > 0 && textWidth(text, font) > width; keep-- {
		text = string(runes[:(keep+1)/2]) + "…" + string(runes[len(runes)-keep/2:])
	}
	return text
}
