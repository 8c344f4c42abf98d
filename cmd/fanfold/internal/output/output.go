// Package output prints a command's data, as a table or in a machine-readable format, and escapes
// control characters in text that users supply. Data goes to standard output; progress, notes and
// errors go to standard error.
package output

import (
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"golang.org/x/term"
	"google.golang.org/protobuf/proto"
)

// Printer writes a command's data.
type Printer struct {
	Out    io.Writer
	Format Format
}

// Message prints an API message, either with the API's field names or as the given table.
func (p Printer) Message(m proto.Message, table func(*Rows)) error {
	if p.Format.IsTable() {
		return p.rows(table)
	}
	d, err := documentOf(m)
	if err != nil {
		return err
	}
	return p.write(d)
}

// MessageWith is like Message, but adds members to the JSON object. m must not be empty.
func (p Printer) MessageWith(m proto.Message, members map[string]any, table func(*Rows)) error {
	if p.Format.IsTable() || len(members) == 0 {
		return p.Message(m, table)
	}
	whole, err := marshal(m)
	if err != nil {
		return err
	}
	more, err := documentOfValue(members)
	if err != nil {
		return err
	}
	whole[len(whole)-1] = ','
	return p.write(document{whole: append(whole, more.whole[1:]...)})
}

// Part begins one of several documents. YAML needs a separator between them.
func (p Printer) Part() {
	if p.Format == YAML {
		fmt.Fprintln(p.Out, "---")
	}
}

// Value is like Message, for a value that is not an API message.
func (p Printer) Value(v any, table func(*Rows)) error {
	if p.Format.IsTable() {
		return p.rows(table)
	}
	d, err := documentOfValue(v)
	if err != nil {
		return err
	}
	return p.write(d)
}

func (p Printer) rows(table func(*Rows)) error {
	to, width := p.Out, terminalWidth(p.Out)
	wrapped := p.Format == Table && width > 0
	if wrapped {
		to = &fitter{to: to, width: width}
	}
	w := tabwriter.NewWriter(to, 0, 8, columnGap, ' ', 0)
	rows := &Rows{w: w, Wrapped: wrapped, width: width}
	table(rows)
	return w.Flush()
}

// Rows collects the lines of a table.
type Rows struct {
	w       io.Writer
	Wrapped bool // the table goes to a terminal, on which long rows wrap
	width   int  // of that terminal
}

// Add appends a row. Line breaks inside a cell become spaces, and other control characters are made
// visible.
func (r *Rows) Add(cells ...any) {
	text := make([]string, len(cells))
	for i, cell := range cells {
		text[i] = fmt.Sprint(cell)
	}
	r.AddTexts(text)
}

// AddTexts is Add for a slice of strings.
func (r *Rows) AddTexts(cells []string) {
	text := make([]string, len(cells))
	for i, cell := range cells {
		text[i] = cellText(cell)
	}
	fmt.Fprintln(r.w, strings.TrimRight(strings.Join(text, "\t"), "\t"))
}

func cellText(cell string) string {
	isBreak := func(c rune) bool { return c == '\n' || c == '\r' || c == '\t' }
	return Plain(strings.Join(strings.FieldsFunc(cell, isBreak), " "))
}

// Terminal reports whether w is a terminal that can move its cursor.
func Terminal(w io.Writer) bool {
	f, ok := file(w)
	return ok && os.Getenv("TERM") != "dumb" && term.IsTerminal(int(f.Fd()))
}

// Colour reports whether w may be coloured: a terminal, and NO_COLOR not set.
func Colour(w io.Writer) bool {
	_, no := os.LookupEnv("NO_COLOR")
	return !no && Terminal(w)
}

// Member makes an API message a member for MessageWith.
type Member struct{ proto.Message }

// MarshalJSON encodes the message as Printer.Message does.
func (m Member) MarshalJSON() ([]byte, error) { return marshal(m.Message) }
