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
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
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
		"Berlin/sales.csv":        "Sales, May\n;;\nNote;City;Cents\n" + strings.Repeat(";Berlin;1\n;;\n", 200) + ";Berlin;n/a\n",
		"Berlin/desktop.ini":      "[.ShellClassInfo]\r\n",
		"Mu\u0308nchen/sales.csv": "city,cents\nUlm,5\nUlm,\n",
		"Mu\u0308nchen/Thumbs.db": "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1",
		"sales.jsonl":             `{"city":"Ulm","cents":2}` + "\n" + `{"town":"Ulm"}` + "\n" + `{"cents":0}`,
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
		got := fmt.Sprint(rows, err, c.FilesIgnored, c.LinesIgnored, c.CellsReadAsZero, c.RecordsUnmatched)
		if want := "[{Berlin 200} {Ulm 7} { 0}] <nil> 2 202 1 1"; got != want {
			t.Errorf("%s: got %s, want %s", run, got, want)
		}
	}
	for pattern, want := range map[string]int{"Berlin": 1, "Berlin/*.ini": 1, "Berlin/desktop.ini": 1, "M\u00fcnchen": 1, "M?nchen/sales.csv": 1} {
		if found, err := data.Find(t.Context(), filepath.Join(dir, pattern)); err != nil || len(found) != want {
			t.Errorf("%s: %v, %v", pattern, found, err)
		}
	}
}

func TestMapReduce_ADuplicateColumnIsOneWarningOrAnError(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	type order struct{ ID string }
	count := data.MapReduce("count", func(_ context.Context, o order, emit func(string, int)) error {
		emit(o.ID, 1)
		return nil
	}, func(_ context.Context, _ string, values iter.Seq[int]) (sum int, _ error) {
		for n := range values {
			sum += n
		}
		return sum, nil
	}).Reuse(data.Reuse{Version: "1"})
	path := filepath.Join(t.TempDir(), "joined.csv")
	if err := os.WriteFile(path, []byte("id,id\n"+strings.Repeat("first,last\n", 300)), 0o644); err != nil {
		t.Fatal(err)
	}
	source := data.CSV[order](path)
	source.SplitBytes = 1000
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, count)
		job, err := count.Submit(t.Context(), c.Client(), source)
		if err != nil {
			t.Fatal(err)
		}
		table, err := job.Await(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(table.Top(t.Context(), 10, cmp.Compare)); got != "[{first 300}] <nil>" {
			t.Errorf("the result is %s", got)
		}
		var warnings []string
		for entry, err := range c.Client().Logs(t.Context(), job.ID(), sdk.LogFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			if line := entry.GetLine(); strings.Contains(line.GetText(), "column ID more than once") {
				warnings = append(warnings, line.String())
			}
		}
		if len(warnings) != 1 || !strings.Contains(warnings[0], "joined.csv") {
			t.Errorf("the warnings are %q", warnings)
		}
	})
	_, err := sdktest.Try(t, count.Workflow, source.With(data.ReadOptions{StrictHeader: true}))
	wantError(t, err, "column ID more than once")
}
