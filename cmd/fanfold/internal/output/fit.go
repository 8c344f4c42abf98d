package output

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// terminalWidth returns the width of a terminal, or 0 for any other writer.
func terminalWidth(w io.Writer) int {
	f, ok := file(w)
	if !ok || !Terminal(w) {
		return 0
	}
	width, _, _ := term.GetSize(int(f.Fd()))
	return max(width, 0)
}

// fitter wraps the rows of a table. It buffers them, because tabwriter writes one cell at a time.
type fitter struct {
	to    io.Writer
	width int
	line  []byte
}

func (f *fitter) Write(p []byte) (int, error) {
	f.line = append(f.line, p...)
	for {
		end := bytes.IndexByte(f.line, '\n')
		if end < 0 {
			return len(p), nil
		}
		if _, err := io.WriteString(f.to, wrap(string(f.line[:end]), f.width)+"\n"); err != nil {
			return 0, err
		}
		f.line = f.line[end+1:]
	}
}

// unbreakable matches the spaces before a word and the word, or a command up to the end of its cell
// or its closing backquote. A line break would make a pasted command run without its last flags.
var unbreakable = regexp.MustCompile(" *(?:`fanfold [^`]*`\\S*|fanfold(?: (?:'[^']*'|[^ ;])+)+\\S*|[^ ]+)")

const indent = "    "

// wrap breaks a row between words, and indents its further lines. It leaves what is longer than a
// line to the terminal.
func wrap(row string, width int) string {
	if utf8.RuneCountInString(row) <= width {
		return row
	}
	var out strings.Builder
	column, wrapped := 0, false
	for _, piece := range unbreakable.FindAllString(row, -1) {
		word := strings.TrimLeft(piece, " ")
		if (wrapped || column+utf8.RuneCountInString(piece) > width) && len(piece) > len(word)+2 { // the columns cannot line up
			piece = "  " + word
		}
		if column > 0 && column+utf8.RuneCountInString(piece) > width {
			out.WriteByte('\n')
			piece, column, wrapped = indent+word, 0, true
		}
		out.WriteString(piece)
		column += utf8.RuneCountInString(piece)
	}
	return out.String()
}

// Error formats a task's error for a cell. On a terminal it omits the Go types that say nothing.
func (r *Rows) Error(errorType, message string) string {
	if r.Wrapped && (strings.HasPrefix(errorType, "*errors.") || strings.HasPrefix(errorType, "*fmt.")) {
		return message
	}
	return errorType + ": " + message
}
