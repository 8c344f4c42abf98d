//go:build full

package parquet_test

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestReplacedRows_DirectoriesAreReadByOthers(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	type visit struct {
		N    int       `json:"n"`
		Day  time.Time `json:"day"`
		City *string   `json:"city"`
	}
	want := []visit{{Day: time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC)}}
	for i, city := range []string{
		"Oslo", "New York", "a/b", "../..", "x=y", "100%", "%41", "a+b", "Zürich", "東京", "a\nb", `"'\:*?[{#`,
		"NULL", "__HIVE_DEFAULT_PARTITION__", ".hidden", "a._COPYING_", " ", "007",
	} {
		want = append(want, visit{N: i + 1, Day: want[0].Day.AddDate(0, 0, i%2), City: &city})
	}
	visits := data.Sort("visits", func(_ context.Context, v visit, emit func(int, visit)) error {
		emit(v.N, v)
		return nil
	})
	dir := t.TempDir()
	for layout, source := range map[data.Layout]func(string) data.Source[visit]{
		data.AsCSV: data.CSV[visit], data.AsJSONLines: data.JSONLines[visit], parquet.Layout: parquet.Rows[visit],
	} {
		out := filepath.Join(dir, string(layout))
		sdktest.Run(t, visits.ReplacedRows(layout, "day", "city"), data.List(want...).To(out).ReplacingAll())
		var got []visit
		for row, err := range sdktest.Run(t, visits, source(out)).All(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, row.Value)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", layout, diff)
		}
	}
	for _, module := range []string{"duckdb", "pyspark"} {
		t.Run(module, func(t *testing.T) {
			if exec.Command("python3", "-c", "import "+module).Run() != nil {
				t.Skip("this test needs python3 with " + module)
			}
			python := exec.Command("python3", "testdata/directories.py", module, dir)
			python.Stderr = os.Stderr
			doc, err := python.Output()
			var got map[string][]visit
			if err != nil || json.Unmarshal(doc, &got) != nil {
				t.Fatalf("%v: %s", err, doc)
			}
			if diff := cmp.Diff(map[string][]visit{"csv": want, "jsonl": want, "parquet": want}, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
