package output

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"unicode/utf8"

	"golang.org/x/term"
)

// Screen buffers one frame of terminal output, and draws it over the previous frame.
type Screen struct {
	on  *os.File
	buf bytes.Buffer
}

// NewScreen returns a screen on w, and whether w is a terminal.
func NewScreen(w io.Writer) (*Screen, bool) {
	f, ok := w.(*os.File)
	return &Screen{on: f}, ok && Terminal(w)
}

func (s *Screen) Write(p []byte) (int, error) { return s.buf.Write(p) }

// Draw shows what was written since the last call, truncated to the terminal's height.
func (s *Screen) Draw() error {
	width, height, err := term.GetSize(int(s.on.Fd()))
	if err != nil || height < 2 {
		width, height = 80, 24
	}
	_, err = s.on.Write(frame(s.buf.Bytes(), max(2, height-overflow(s.buf.Bytes(), width))))
	s.buf.Reset()
	return err
}

// overflow returns how many more rows than lines a text takes, where the terminal wraps it.
func overflow(text []byte, width int) (rows int) {
	for line := range bytes.Lines(text) {
		rows += max(0, utf8.RuneCount(line)-2) / max(width, 1)
	}
	return rows
}

// frame returns the bytes that overwrite the previous frame: each line clears to its right, and the
// last clears below.
func frame(text []byte, height int) []byte {
	lines := bytes.Split(bytes.TrimSuffix(text, []byte("\n")), []byte("\n"))
	if more := len(lines) - (height - 1); more > 0 {
		lines = append(lines[:height-2:height-2], fmt.Appendf(nil, "… and %d more lines", more+1))
	}
	out := []byte("\x1b[H")
	for _, line := range lines {
		out = append(append(out, line...), "\x1b[K\n"...)
	}
	return append(out, "\x1b[J"...)
}

// file returns the file underneath a writer or a Screen.
func file(w io.Writer) (*os.File, bool) {
	if s, ok := w.(*Screen); ok {
		w = s.on
	}
	f, ok := w.(*os.File)
	return f, ok && f != nil
}
