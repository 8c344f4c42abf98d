package data_test

import (
	"context"
	"encoding/json"
	"iter"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func printed(t *testing.T, table data.Stored, layout data.Layout, limit int64) string {
	t.Helper()
	var out strings.Builder
	if err := table.Print(t.Context(), &out, layout, limit); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func tableOf[K comparable, V any](t *testing.T, rows ...data.Row[K, V]) data.Table[K, V] {
	return sdktest.Run(t, data.Group("rows", func(_ context.Context, i int, emit func(K, V)) error {
		for _, row := range rows {
			emit(row.Key, row.Value)
		}
		return nil
	}, func(_ context.Context, _ K, values iter.Seq[V], emit func(V)) error {
		for v := range values {
			emit(v)
		}
		return nil
	}).Partitions(1), data.List(0))
}

// printsAsWritten compares Print, which knows only the stored schema, with Write, which has the
// Go types and uses encoding/json.
func printsAsWritten[K comparable, V any](t *testing.T, key K, values ...V) {
	t.Helper()
	var rows []data.Row[K, V]
	for _, v := range values {
		rows = append(rows, data.Row[K, V]{Key: key, Value: v})
	}
	table := tableOf(t, rows...)
	for _, layout := range []data.Layout{data.AsLines, data.AsCSV, data.AsSpreadsheetCSV, data.AsJSONLines} {
		files, err := table.Write(t.Context(), t.TempDir(), layout)
		if err != nil {
			t.Fatal(err)
		}
		want, err := os.ReadFile(files[0].Path)
		if got := printed(t, table.Stored, layout, -1); err != nil || got != string(want) || got == "" {
			t.Errorf("%T as %s: %v\n got %s\nwant %s", table, layout, err, got, want)
		}
	}
}

func TestPrint_NeedsNoGoTypes(t *testing.T) {
	store(t)
	type Base struct{ Region string }
	type key struct {
		Base
		Day   time.Time `json:"day"`
		N     *int16
		Flags [2]bool
		Host  netip.Addr
		Share float32
	}
	type value struct {
		N      uint8
		Mean   float64
		Small  float32
		Raw    []byte
		Tags   map[string][]int64
		Next   *value
		Any    any
		hidden int
	}
	printsAsWritten(t, `say "hi", é\`, -1, 0, math.MaxInt64)
	printsAsWritten(t, key{Base{"e\x00u"}, time.Unix(1e9, 0).UTC(), new(int16(-2)), [2]bool{true}, netip.MustParseAddr("192.0.2.1"), 0.3},
		value{1, 1e6, 0.1, []byte("x"), map[string][]int64{"a": {1}}, &value{N: 2}, "text", 0}, value{})
	printsAsWritten(t, key{}, 1)
	table := tableOf(t, data.Row[int, *string]{Value: new("")}, data.Row[int, *string]{}).Stored
	if got, want := printed(t, table, data.AsCSV, -1), "key,value\n0,\"\"\n0,\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPrint_KeepsFormulasAsTextForASpreadsheet(t *testing.T) {
	store(t)
	type row = data.Row[string, string]
	table := tableOf(t, row{Key: "\t=1", Value: "-1.5e3"}, row{Key: "-2+3", Value: "a=b"}, row{Key: "=1+1", Value: "@SUM(A1)"}).Stored
	for layout, want := range map[data.Layout]string{
		data.AsCSV:            "key,value\n\"\t=1\",-1.5e3\n-2+3,a=b\n=1+1,@SUM(A1)\n",
		data.AsSpreadsheetCSV: "key,value\n'\t=1,-1.5e3\n'-2+3,a=b\n'=1+1,'@SUM(A1)\n",
	} {
		if got := printed(t, table, layout, -1); got != want {
			t.Errorf("%s: %q, want %q", layout, got, want)
		}
	}
}

func TestPrint_LimitsRowsAndKeepsJSONValid(t *testing.T) {
	store(t)
	table := tableOf(t, data.Row[string, float64]{Key: "b\xff", Value: math.NaN()}, data.Row[string, float64]{Key: "a", Value: 1}).Stored
	for limit, want := range []string{"key,value\n", "key,value\na,1\n", "key,value\na,1\nb\xff,NaN\n"} {
		if got := printed(t, table, data.AsCSV, int64(limit)); got != want {
			t.Errorf("%d rows: %q, want %q", limit, got, want)
		}
	}
	wantError(t, table.Print(t.Context(), new(strings.Builder), data.AsJSONLines, -1),
		"row 2: it has bytes that are not UTF-8")
	table = tableOf(t, data.Row[string, float64]{Key: "b", Value: math.NaN()}).Stored
	if got, want := printed(t, table, data.AsJSONLines, -1), `{"key":"b","value":"NaN"}`+"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPrint_ReadsATableOfRelease02WithItsTypesNamed(t *testing.T) {
	doc, err := os.ReadFile("testdata/release-0.2/table.json")
	var table data.Stored
	if err == nil {
		err = json.Unmarshal(doc, &table)
	}
	if err != nil {
		t.Fatal(err)
	}
	table.Store = filepath.Join("testdata", "release-0.2", "store")
	if err := table.Print(t.Context(), new(strings.Builder), data.AsLines, -1); err == nil {
		t.Error("the types were guessed")
	}
	table.KeyType, table.ValueType = "string", "json"
	if got := printed(t, table, data.AsLines, -1); got != "Bonn\t{\"n\":2,\"sum\":6}\nUlm\t{\"n\":3,\"sum\":9.5}\n" {
		t.Errorf("got %q", got)
	}
}
