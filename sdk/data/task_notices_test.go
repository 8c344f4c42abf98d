package data_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestMapReduce_FilesAsPeopleSaveThemGiveTheCleanResultAndACount(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	type sale struct {
		City  string
		Cents int
	}
	total := data.MapReduce("total", func(_ context.Context, in data.Either[sale, sale], emit func(string, int)) error {
		s := cmp.Or(in.A, in.B)
		emit(s.City, s.Cents)
		return nil
	}, func(_ context.Context, _ string, values iter.Seq[int]) (sum int, _ error) {
		for n := range values {
			sum += n
		}
		return sum, nil
	}).Reuse(data.Reuse{Version: "1"})
	dir := t.TempDir()
	for name, text := range map[string]string{
		"Berlin/sales.csv":        "Sales, May\n;;\nNote;City;Cents\n" + strings.Repeat(";Berlin;1\n;;\n", 200),
		"Berlin/desktop.ini":      "[.ShellClassInfo]\r\n",
		"Mu\u0308nchen/sales.csv": "city,cents\nUlm,5\n",
		"Mu\u0308nchen/Thumbs.db": "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1",
		"sales.jsonl":             `{"city":"Ulm","cents":2}` + "\n" + `{"cents":0}`,
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	source := data.Both(data.CSV[sale](dir+"/{Berlin,M\u00fcnchen}/*"), data.JSONLines[sale](dir+"/*.jsonl"))
	source.SplitBytes = 1000
	for _, run := range []string{"mapped", "cached"} {
		table := sdktest.Run(t, total.Workflow, source)
		rows, err := table.Top(t.Context(), 10, cmp.Compare)
		c := table.Counters
		got := fmt.Sprint(rows, err, c.FilesIgnored, c.LinesIgnored)
		if want := "[{Berlin 200} {Ulm 7} { 0}] <nil> 2 202"; got != want {
			t.Errorf("%s: got %s, want %s", run, got, want)
		}
	}
	for pattern, want := range map[string]int{"Berlin": 1, "Berlin/*.ini": 1, "Berlin/desktop.ini": 1, "M\u00fcnchen": 1, "M?nchen/sales.csv": 1} {
		if found, err := data.Find(t.Context(), filepath.Join(dir, pattern)); err != nil || len(found) != want {
			t.Errorf("%s: %v, %v", pattern, found, err)
		}
	}
}
