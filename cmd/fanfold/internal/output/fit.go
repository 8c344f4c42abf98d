package output

import (
	"bytes"
	"io"
	"unicode/utf8"

	"golang.org/x/term"
)

// minFitWidth is the width that a line keeps on a narrower terminal, so that IDs and states are not
// truncated.
const minFitWidth = 60

// fitToTerminal returns a writer for a table. On a terminal it truncates long lines with an
// ellipsis, so that rows do not wrap.
func fitToTerminal(w io.Writer) io.Writer {
	f, ok := file(w)
	if !ok || !Terminal(w) {
		return w
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width <= 0 {
		return w
	}
	return &fitter{to: w, width: max(width, minFitWidth)}
}

// fitter truncates lines. It buffers them, because tabwriter writes one cell at a time.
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
		if _, err := f.to.Write(append(truncate(f.line[:end], f.width), '\n')); err != nil {
			return 0, err
		}
		f.line = f.line[end+1:]
	}
}

// truncate shortens a line to width characters.
func truncate(line []byte, width int) []byte {
	if utf8.RuneCount(line) <= width {
		return bytes.Clone(line)
	}
	return []byte(string([]rune(string(line))[:width-1]) + "…")
}
