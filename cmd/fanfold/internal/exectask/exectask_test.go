package exectask

import (
	"slices"
	"strings"
	"testing"
)

func TestLines_AreCutWhereTheyEndOrAreTooLong(t *testing.T) {
	long := strings.Repeat("é", maxLine) // splits into two lines at a character boundary
	text := "one\r\n\n  \ntwo " + long + "\n\xff\nend"
	want := []string{"one", "two " + long[:maxLine-4], long[maxLine-4 : 2*maxLine-4], long[2*maxLine-4:], "\uFFFD", "end"}
	for _, size := range []int{1, 7, len(text)} {
		var got []string
		l := &lineWriter{emit: func(line string) { got = append(got, line) }}
		for piece := range slices.Chunk([]byte(text), size) {
			if n, err := l.Write(piece); n != len(piece) || err != nil {
				t.Fatal(n, err)
			}
		}
		l.flush()
		if !slices.Equal(got, want) {
			t.Errorf("in pieces of %d: %.60q", size, got)
		}
		if l.last != "end" {
			t.Errorf("the last line is %q", l.last)
		}
	}
}

func TestResult_IsJSONOrAText(t *testing.T) {
	for _, c := range []struct {
		out  string
		text bool
		want string // "" means an error
	}{
		{" {\"a\": 1}\n", false, `{"a": 1}`},
		{"\n", false, "null"},
		{"1 2", false, ""},
		{"a", false, ""},
		{"a\n\n", true, `"a\n"`},
		{"", true, `""`},
		{"\xff", true, ""},
	} {
		got, err := (&Program{Text: c.text}).result([]byte(c.out))
		if string(got) != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%q: %s, %v", c.out, got, err)
		}
	}
}
