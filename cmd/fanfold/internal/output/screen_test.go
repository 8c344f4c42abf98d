package output

import "testing"

func TestFrame_CoversTheOneBefore(t *testing.T) {
	for _, c := range []struct {
		text   string
		height int
		want   string
	}{
		{"a\nb\n", 10, "\x1b[Ha\x1b[K\nb\x1b[K\n\x1b[J"},
		{"a\nb\nc\nd\ne\n", 4, "\x1b[Ha\x1b[K\nb\x1b[K\n… and 3 more lines\x1b[K\n\x1b[J"},
		{"a\nb\nc\n", 4, "\x1b[Ha\x1b[K\nb\x1b[K\nc\x1b[K\n\x1b[J"},
	} {
		if got := string(frame([]byte(c.text), c.height)); got != c.want {
			t.Errorf("%q in %d lines: %q, want %q", c.text, c.height, got, c.want)
		}
	}
}
