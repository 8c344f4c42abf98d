package data_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// seen returns a MapReduce that counts the records of a source by their JSON.
func seen[In any]() *data.Reduction[In, string, int, int] {
	return data.MapReduce("seen", func(_ context.Context, in In, emit func(string, int)) error {
		doc, err := json.Marshal(in)
		emit(string(doc), 1)
		return err
	}, sum)
}

func read[In any](t *testing.T, source data.Source[In]) map[string]int {
	t.Helper()
	store(t)
	return rowsOf(t, sdktest.Run(t, seen[In](), source))
}

func TestLines_AreTheSameWhateverTheFileIs(t *testing.T) {
	var text strings.Builder
	want := map[string]int{`""`: 1}
	for i := range testrun.Sized(60, 2000) {
		line := strings.Repeat("é", i%90) + fmt.Sprint(i)
		want[`"`+line+`"`] = 1
		text.WriteString(line + "\n")
	}
	text.WriteString("\nthe last has no end")
	want[`"the last has no end"`] = 1
	plain := text.String()
	var gz, zst bytes.Buffer
	packer := gzip.NewWriter(&gz)
	if _, err := packer.Write([]byte(plain)); err != nil {
		t.Fatal(err)
	}
	if err := packer.Close(); err != nil {
		t.Fatal(err)
	}
	z, err := zstd.NewWriter(&zst)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := z.Write([]byte(plain)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	dir := texts(t, map[string]string{
		"plain": plain, "windows": "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"), "a.gz": gz.String(), "a.zst": zst.String(),
	})
	for _, name := range []string{"plain", "windows", "a.gz", "a.zst"} {
		for _, size := range testrun.Sized([]int64{1, 777}, []int64{0, 1, 777, 10_000}) {
			if size == 1 && name != "plain" {
				continue
			}
			source := data.Lines(filepath.Join(dir, name))
			if source.SplitBytes = size; size == 1 { // a split for each byte of the beginning
				if err := os.WriteFile(filepath.Join(dir, name), []byte("ab\n\nc\nd"), 0o644); err != nil {
					t.Fatal(err)
				}
				if diff := cmp.Diff(map[string]int{`"ab"`: 1, `""`: 1, `"c"`: 1, `"d"`: 1}, read(t, source)); diff != "" {
					t.Errorf("each byte a split: %s", diff)
				}
				if err := os.WriteFile(filepath.Join(dir, name), []byte(plain), 0o644); err != nil {
					t.Fatal(err)
				}
				continue
			}
			if diff := cmp.Diff(want, read(t, source)); diff != "" {
				t.Errorf("%s in splits of %d bytes: %.1000s", name, size, diff)
			}
		}
	}
}

type sale struct {
	City  string  `json:"city"`
	Count int     `json:"count"`
	Price float64 `json:"price"`
	Note  string
}

// sparseSale may lack any value.
type sparseSale struct {
	City  string `json:"city,omitempty"`
	Count *int   `json:"count,omitempty"`
}

func TestCSV_ReadsRowsByTheirHeader(t *testing.T) {
	var text strings.Builder
	want := map[string]int{}
	text.WriteString("Note,CITY,other,count,price\r\n")
	for i := range 500 {
		note := fmt.Sprintf("a \"quoted\" note,\nof %d lines\n", i%7)
		doc, err := json.Marshal(sale{"Köln", i, float64(i) / 4, note})
		if err != nil {
			t.Fatal(err)
		}
		want[string(doc)]++
		fmt.Fprintf(&text, "\"%s\",Köln,x,%d,%v\r\n", strings.ReplaceAll(note, `"`, `""`), i, float64(i)/4)
	}
	dir := texts(t, map[string]string{"a.csv": text.String(), "b.csv": "\ufeffcity;count;price;note\nRom;;1.5;\n"})
	for _, size := range []int64{0, 100, 5000} {
		source := data.CSV[sale](dir + "/a.csv")
		source.SplitBytes = size
		if diff := cmp.Diff(want, read(t, source)); diff != "" {
			t.Errorf("in splits of %d bytes: %.2000s", size, diff)
		}
	}
	if diff := cmp.Diff(map[string]int{`{"city":"Rom"}`: 1}, read(t, data.CSV[sparseSale](dir+"/b.csv"))); diff != "" {
		t.Error(diff)
	}
	asMap := map[string]int{`{"city":"Rom","count":"","note":"","price":"1.5"}`: 1}
	if diff := cmp.Diff(asMap, read(t, data.CSV[map[string]string](dir+"/b.csv"))); diff != "" {
		t.Error(diff)
	}
}

func TestJSONLines_List_Files_AndMore(t *testing.T) {
	dir := texts(t, map[string]string{"a.jsonl": "{\"city\":\"Ulm\",\"count\":2}\n\n{\"city\":\"Bonn\"}", "sub/b.jsonl": `{"count":7}`})
	want := map[string]int{
		`{"city":"Ulm","count":2}`: 1, `{"city":"Bonn"}`: 1, `{"count":7}`: 1,
	}
	if diff := cmp.Diff(want, read(t, data.JSONLines[sparseSale](dir))); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(want, read(t, data.JSONLines[sparseSale](dir+"/a.jsonl").And(data.JSONLines[sparseSale](dir+"/sub")))); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]int{"7": 2, "8": 1}, read(t, data.List(7, 8, 7))); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(map[string]int{fmt.Sprintf(`{"path":%q,"size":11}`, dir+"/sub/b.jsonl"): 1}, read(t, data.Files(dir+"/s*/?.jsonl"))); diff != "" {
		t.Error(diff)
	}
	both := read(t, data.Both(data.List("x"), data.JSONLines[sparseSale](dir+"/sub")))
	if diff := cmp.Diff(map[string]int{`{"a":"x"}`: 1, `{"b":{"count":7}}`: 1}, both); diff != "" {
		t.Error(diff)
	}
}

func TestSource_OfWhatIsWrongSaysSo(t *testing.T) {
	store(t)
	var gz bytes.Buffer
	packer := gzip.NewWriter(&gz)
	text, _ := some(10_000)
	if _, err := packer.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if err := packer.Close(); err != nil {
		t.Fatal(err)
	}
	dir := texts(t, map[string]string{
		"wide": "PK\x03\x04a\n", "bad.jsonl": "{}\n{\n", "a.csv": "x,y\n1,2\n", "short.gz": gz.String()[:gz.Len()/2],
	})
	for want, failed := range map[string]error{
		"no file matches":                         try(t, data.Lines(dir+"/*.text")),
		"no file matches " + dir + "/none":        try(t, data.Lines(dir+"/none/*")),
		"zip archive":                             try(t, data.Lines(dir+"/wide")),
		dir + "/bad.jsonl, line 2: invalid JSON":  try(t, data.JSONLines[sparseSale](dir+"/bad.jsonl")),
		"no column city, count, price, Note":      try(t, data.CSV[sale](dir+"/a.csv")),
		": unexpected EOF":                        try(t, data.Lines(dir+"/short.gz")),
		"no package for gs:// is in this program": try(t, data.Lines("gs://bucket/x")),
	} {
		if !errors.Is(failed, sdk.ErrJobFailed) || !strings.Contains(failed.Error(), want) {
			t.Errorf("the error is %v, and does not say %q", failed, want)
		}
	}
}

func try[In any](t *testing.T, source data.Source[In]) error {
	t.Helper()
	_, err := sdktest.Try(t, seen[In](), source)
	return err
}

func TestSort_KeepsEveryRecordInOrder(t *testing.T) {
	store(t)
	text, _ := some(4000)
	in := data.Lines(filepath.Join(texts(t, map[string]string{"a": text}), "a"))
	in.SplitBytes = 10_000
	byLine := data.Sort("sort", func(_ context.Context, line string, emit func(string, string)) error {
		key, rest, _ := strings.Cut(line, " ")
		emit(key, rest)
		return nil
	})
	table := sdktest.Run(t, byLine, in, sdktest.Workers(2))
	var got, want []string
	for row, err := range table.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row.Key+" "+row.Value)
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for range lines {
		want = append(want, "")
	}
	copy(want, lines)
	stableByKey(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%.2000s", diff)
	}
	if len(table.Parts) == 0 || !table.Ordered {
		t.Errorf("the table has %d parts, ordered %v", len(table.Parts), table.Ordered)
	}
}

func TestTable_IsASourceToo(t *testing.T) {
	store(t)
	counts := sdktest.Run(t, words, data.List("a b a", "c a b"))
	by := data.MapReduce("by-count", func(_ context.Context, row data.Row[string, int], emit func(int, string)) error {
		emit(-row.Value, row.Key)
		return nil
	}, func(_ context.Context, _ int, words iter.Seq[string]) (all []string, _ error) {
		for w := range words {
			all = append(all, w)
		}
		return all, nil
	})
	var got []data.Row[int, []string]
	for row, err := range sdktest.Run(t, by, counts.Source()).All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, row)
	}
	want := []data.Row[int, []string]{{Key: -3, Value: []string{"a"}}, {Key: -2, Value: []string{"b"}}, {Key: -1, Value: []string{"c"}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if err := counts.Remove(t.Context()); err != nil {
		t.Error(err)
	}
}

func stableByKey(lines []string) {
	slices.SortStableFunc(lines, func(a, b string) int {
		x, _, _ := strings.Cut(a, " ")
		y, _, _ := strings.Cut(b, " ")
		return strings.Compare(x, y)
	})
}
