// Package progress shows the progress of long operations. A Display redraws bars in place on a
// terminal, and otherwise prints one line for each change. A Tracker computes the bars of a job.
package progress

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

// A line on the terminal has the label, bar, numbers, state and note, in this order. It is
// truncated to the terminal's width, because a wrapped line could not be redrawn in place.
const (
	labelWidth   = 28
	barWidth     = 32
	minWidth     = 40
	defaultWidth = 80
	// detailedWidth is the room for numbers, state and details, so that bars do not change length.
	detailedWidth = 50
)

// Bar is the state of one piece of work.
type Bar struct {
	Label string
	State string
	Done  uint64
	Total uint64 // 0 if not known yet
	Note  string
	// Detail is like Note, for text that changes often. Without a terminal, a change of Detail
	// alone does not print a new line.
	Detail string
	// Fraction, if positive, fills the bar instead of Done.
	Fraction float64
	// LabelWidth, if positive, replaces the default, and the bar leaves room for a Detail.
	LabelWidth int
}

// Display shows bars. Its methods are safe for concurrent use.
type Display struct {
	mu       sync.Mutex
	out      io.Writer
	terminal bool
	colour   bool
	drawn    int               // lines on the terminal that Show may redraw
	bars     []Bar             // last shown
	lines    map[string]string // by label, last printed
}

// New returns a display that writes to out.
func New(out io.Writer) *Display {
	return &Display{out: out, terminal: output.Terminal(out), colour: output.Colour(out), lines: make(map[string]string)}
}

// Show replaces what is shown. Without a terminal it prints the bars that changed.
func (d *Display) Show(bars ...Bar) {
	d.mu.Lock()
	defer d.mu.Unlock()
	bars = sanitize(bars)
	if !d.terminal {
		for _, bar := range bars {
			if line := bar.line(); d.lines[bar.Label] != line {
				d.lines[bar.Label] = line
				fmt.Fprintln(d.out, strings.TrimSuffix(line+" "+bar.Detail, " "))
			}
		}
		return
	}
	d.clear()
	d.bars = bars
	d.draw()
}

// sanitize returns bars whose texts, which users choose, are single lines without control
// characters.
func sanitize(bars []Bar) []Bar {
	out := slices.Clone(bars)
	for i := range out {
		for _, text := range []*string{&out[i].Label, &out[i].Note, &out[i].Detail} {
			*text = output.OneLine(*text)
		}
	}
	return out
}

// Note prints a line that stays, above the bars.
func (d *Display) Note(line string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clear()
	fmt.Fprintln(d.out, output.Plain(line))
	d.draw()
}

// Above calls write with the bars erased, so that its output appears above them.
func (d *Display) Above(write func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.clear()
	defer d.draw()
	return write()
}

// Finish leaves the bars as they are: later output goes below them.
func (d *Display) Finish() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.drawn, d.bars = 0, nil
}

// clear moves up over the drawn bars and erases them.
func (d *Display) clear() {
	if d.drawn > 0 {
		fmt.Fprintf(d.out, "\x1b[%dA\x1b[J", d.drawn)
		d.drawn = 0
	}
}

func (d *Display) draw() {
	if !d.terminal {
		return
	}
	width := d.width()
	for _, bar := range d.bars {
		fmt.Fprintln(d.out, bar.render(width, d.colour))
	}
	d.drawn = len(d.bars)
}

// width returns the usable width of a line. It is read each time, because the window may be
// resized.
func (d *Display) width() int {
	if f, ok := d.out.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return max(width-1, minWidth)
		}
	}
	return defaultWidth
}

// line formats a bar as plain text. It omits fast-changing details, so that a pipe is not flooded.
func (b Bar) line() string {
	text := fmt.Sprintf("%s %s %d/%s", b.Label, b.State, b.Done, total(b.Total))
	if b.Note != "" {
		text += " (" + b.Note + ")"
	}
	return text
}

// render formats a bar as a line of at most width characters.
func (b Bar) render(width int, colour bool) string {
	var numbers strings.Builder
	fmt.Fprintf(&numbers, " %9s  %s", fmt.Sprintf("%d/%s", b.Done, total(b.Total)), b.State)
	for _, text := range []string{b.Note, b.Detail} {
		if text != "" {
			numbers.WriteString("  " + text)
		}
	}
	label := fmt.Sprintf("%-*s ", cmp.Or(b.LabelWidth, labelWidth), cut(b.Label, labelWidth))
	cells := min(barWidth, max(0, width-len(label)-len(numbers.String())))
	if b.LabelWidth > 0 {
		cells = min(cells, max(barWidth/4, width-len(label)-detailedWidth))
	}
	filled := 0
	if b.Fraction > 0 {
		filled = int(min(b.Fraction, 1) * float64(cells))
	} else if b.Total > 0 {
		filled = int(min(b.Done, b.Total) * uint64(cells) / b.Total)
	}
	full, empty := strings.Repeat("█", filled), strings.Repeat("░", cells-filled)
	if colour {
		full = "\x1b[32m" + full + "\x1b[0m"
	}
	return label + full + empty + cut(numbers.String(), width-len(label)-cells)
}

// cut shortens text to at most width bytes of whole characters. No character takes more columns
// than it has bytes, so the line cannot wrap.
func cut(text string, width int) string {
	end := max(0, min(len(text), width))
	for end > 0 && end < len(text) && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
}

func total(n uint64) string {
	if n == 0 {
		return "?"
	}
	return fmt.Sprint(n)
}
