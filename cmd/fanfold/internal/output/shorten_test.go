package output

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAddShortened(t *testing.T) {
	const id = "01M84AC5AW7AVHF4PS1D9WG8T9"
	table := [][]string{
		{"ID", "INPUT", "NOTE"},
		{id, strings.Repeat("東", 30), "short"},
		{id, "two\nlines\x1b", strings.Repeat("x", 25)},
	}
	for _, test := range []struct {
		width int
		want  []string
	}{
		{84, []string{
			"ID                          INPUT                          NOTE",
			id + "  " + strings.Repeat("東", 14) + "…  short",
			id + `  two lines\x1b                  ` + strings.Repeat("x", 25),
		}},
		{70, []string{
			"ID                          INPUT                 NOTE",
			id + "  " + strings.Repeat("東", 9) + "…   short",
			id + `  two lines\x1b         ` + strings.Repeat("x", 19) + "…",
		}},
		{69, []string{ // whole cells, which the printer aligns and wraps
			"ID\tINPUT\tNOTE",
			id + "\t" + strings.Repeat("東", 30) + "\tshort",
			id + "\ttwo lines\\x1b\t" + strings.Repeat("x", 25),
		}},
	} {
		var out strings.Builder
		rows := &Rows{w: &out, Wrapped: true, width: test.width}
		if rows.Fits(table) {
			t.Errorf("the table fits into %d columns", test.width)
		}
		rows.AddShortened(table, "INPUT", "NOTE")
		if diff := cmp.Diff(strings.Join(test.want, "\n")+"\n", out.String()); diff != "" {
			t.Errorf("%d columns: %s", test.width, diff)
		}
	}
}
