package output

import (
	"bytes"
	"testing"
)

func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"Zürich 🚀 שלום":        "Zürich 🚀 שלום",
		"two\r\nlines\tand":    "two\nlines\tand",
		"\x1b]0;title\a\x1b[A": `\x1b]0;title\x07\x1b[A`,
		"over\rwritten\b\x7f":  `over\x0dwritten\x08\x7f`,
		"C1 \u009b31m":         `C1 \u009b31m`,
		"raw \x9b31m":          `raw \x9b31m`,
		"a\u202egnp.exe":       `a\u202egnp.exe`,
		"\ufffd stays":         "\ufffd stays",
	} {
		if got := Plain(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func TestTheTextOfUsersSteersNoTerminal(t *testing.T) {
	var out bytes.Buffer
	if err := (Printer{Out: &out, Format: Table}).Value(nil, func(rows *Rows) { rows.Add("bad\x1b[2Jname", "two\r\nlines") }); err != nil {
		t.Fatal(err)
	}
	if want := "bad\\x1b[2Jname  two lines\n"; out.String() != want {
		t.Errorf("a table has %q, want %q", out.String(), want)
	}
	if got := string(escapeJSON([]byte(`"a` + "\u009b\x7f" + `ü"`))); got != `"a\u009b\u007fü"` {
		t.Errorf("a document is %q", got)
	}
}

func TestIndented_LeavesNoFurtherLineInColumnZero(t *testing.T) {
	if got, want := Indented("a\nfanfold: b\r\nc\rd\u202e\n"), "a\n    fanfold: b\n    c\\x0dd\\u202e"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
