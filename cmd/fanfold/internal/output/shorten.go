package output

import (
	"slices"
	"strings"

	"golang.org/x/text/width"
)

const (
	columnGap = 2
	// minShortened is the least width of a shortened cell. A terminal that is too narrow for that
	// gets wrapped rows, which say more.
	minShortened = 20
)

// Fits reports whether a table has room for one line in each row. It has wherever rows do not wrap.
func (r *Rows) Fits(table [][]string) bool {
	return !r.Wrapped || lineWidth(columnWidths(table)) <= r.width
}

// AddShortened adds a table with one line for each row. It shortens the widest of the columns whose
// headings are given. If that cannot make the rows fit, it leaves them whole, and they wrap.
func (r *Rows) AddShortened(table [][]string, headings ...string) {
	widths := columnWidths(table)
	var flexible []int
	for _, heading := range headings {
		flexible = append(flexible, slices.Index(table[0], heading))
	}
	for lineWidth(widths) > r.width {
		widest := slices.MaxFunc(flexible, func(a, b int) int { return widths[a] - widths[b] })
		if widths[widest] <= minShortened {
			for _, row := range table {
				r.AddTexts(row)
			}
			return
		}
		widths[widest]--
	}
	for _, row := range table {
		// The cells are padded here, because tabwriter takes every character for one column wide.
		var line strings.Builder
		for i, cell := range row {
			text := shorten(cellText(cell), widths[i])
			line.WriteString(text)
			line.WriteString(strings.Repeat(" ", widths[i]+columnGap-textWidth(text)))
		}
		r.Add(strings.TrimRight(line.String(), " "))
	}
}

func columnWidths(table [][]string) []int {
	widths := make([]int, len(table[0]))
	for _, row := range table {
		for i, cell := range row {
			widths[i] = max(widths[i], textWidth(cellText(cell)))
		}
	}
	return widths
}

func lineWidth(widths []int) int {
	sum := columnGap * (len(widths) - 1)
	for _, w := range widths {
		sum += w
	}
	return sum
}

// shorten cuts a text that takes more than limit columns, and ends it with an ellipsis.
func shorten(text string, limit int) string {
	if textWidth(text) <= limit {
		return text
	}
	used := 0
	for i, c := range text {
		used += runeWidth(c)
		if used >= limit {
			return text[:i] + "…"
		}
	}
	return text
}

func textWidth(text string) (columns int) {
	for _, c := range text {
		columns += runeWidth(c)
	}
	return columns
}

// runeWidth returns the most columns that a terminal gives to a character.
func runeWidth(c rune) int {
	switch width.LookupRune(c).Kind() {
	case width.EastAsianWide, width.EastAsianFullwidth:
		return 2
	}
	return 1
}
