package textformat

import (
	"bytes"
	"compress/gzip"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"path"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

type memory struct{ name, content string }

func (m memory) Name() string { return m.name }
func (m memory) Size() int64  { return int64(len(m.content)) }
func (m memory) Stream(from, _ int64) io.ReadCloser {
	return io.NopCloser(strings.NewReader(m.content[min(from, m.Size()):]))
}

type anyReader interface {
	Open(File, format.Options, Range) error
	Next() (bool, error)
	Read(any) error
	Line(int64) (int64, error)
	Cut(int64) ([]Range, error)
}

func readerFor(f File) anyReader {
	switch path.Ext(f.Name()) {
	case ".csv", ".tsv":
		return new(CSV)
	case ".jsonl":
		return new(JSONLines)
	}
	return new(Lines)
}

// readAll reads a file in splits, as a job does. It continues after bad records.
func readAll[T any](f File, o format.Options, size int64) (all []T, err error) {
	var ranges []Range
	if c, ok := readerFor(f).(*CSV); ok {
		c.Record = reflect.TypeFor[T]()
		if err = c.Open(f, o, Range{To: f.Size()}); err == nil {
			ranges, err = c.Cut(size)
		}
	} else {
		for at := int64(0); at < f.Size(); at += size {
			ranges = append(ranges, Range{From: at, To: min(at+size, f.Size())})
		}
	}
	for _, part := range ranges {
		r := readerFor(f)
		if c, ok := r.(*CSV); ok {
			c.Record = reflect.TypeFor[T]()
		}
		if err := r.Open(f, o, part); err != nil {
			return nil, err
		}
		for {
			if more, err := r.Next(); err != nil {
				return nil, err
			} else if !more {
				break
			}
			var v T
			if bad := r.Read(&v); bad != nil {
				line, _ := r.Line(endless)
				err = errors.Join(err, fmt.Errorf("line %d: %w", line, bad))
			} else {
				all = append(all, v)
			}
		}
	}
	return all, err
}

// expect checks the printed records and errors of a file at several split sizes.
func expect[T any](t *testing.T, name, content string, o format.Options, want string) {
	t.Helper()
	for _, size := range []int64{1, 5, 1000} {
		all, err := readAll[T](memory{name, content}, o, size)
		if got := fmt.Sprint(all, " ", err); !strings.Contains(got, want) || (err != nil && strings.HasPrefix(want, "[") && strings.HasSuffix(want, "]")) {
			t.Errorf("%q in splits of %d: got %q, want %q", content, size, got, want)
		}
	}
}

type pair struct {
	A string
	B int
}

func TestCSV_Shapes(t *testing.T) {
	for content, want := range map[string]string{
		"a,b\rx,1\ry,2\r":                 "[{x 1} {y 2}]",
		"a,b\nx,007\ny,+5.0\nz,\\N\n  \n": "[{x 7} {y 5}] line 4: column b: the value is missing",
		"b, a\n1, x\n":                    "[{x 1}]",
		"sep=;\na;b\nx,y;1\n":             "[{x,y 1}]",
		"a|b\nx|1\na|b\ny|2":              "[{x 1} {y 2}]",
		"a\tb\n24\" tv\t1\n\"x\" y\t2\n":  `[{24" tv 1} {"x" y 2}]`,
		"a\tb\n\"open\t1\ny\t2\n":         `[{"open 1} {y 2}]`,
		"a\tb\n\"open\t1\n24\"\t2\n":      "StrictQuotes or NoQuotes",
		"\"x, y, z\"\ta\tb\n\tx\t1\n":     "[{x 1}]",
		"a,b\n\"x\r\ny\",1\nz,1.5\n":      "[{x\r\ny 1}] line 4: column b: \"1.5\" is not a whole",
		"a,b\n\"open,1\ny,2\n":            "[{y 2}] line 2: column a: the quoted cell is not closed",
		"a,b\nx,1,\n":                     "line 2: the row has 3 columns instead of 2",
		"a,b\n,\n":                        "[]",
		"a,a,b\nx,y,1\n":                  "column A more than once",
		"c,d\n1,2\n3,4\na,b\nx,1\n":       "line 1 has as many cells",
		"a,b\nK\xf6ln,1\n":                "set ReadOptions.Encoding",
		"a,b\nx,\"1,250.00\"\n":           "has thousands separators",
		"a;b\nx;1'250\n":                  "has thousands separators",
		"a,b\nx,\"1,250\"\n":              "is ambiguous",
		"a;b\nx;1,5\n":                    "set ReadOptions.DecimalComma",
		"a,b\nx,7e3\ny,70e-1\nz,0x10\n":   "[{x 7000} {y 7}] line 4",
		"a,b,c,c\nx,1,2,3\n":              "[{x 1}]",
		"a;b\nx;1.000\n":                  "DecimalComma",
		"a,b\nx,9223372036854775808\n":    "out of range",
		"Report\na,b\nx,1\n":              "[{x 1}]",
		"Sales, 2024;;\r\n\"of\nMay\r\n;;\r\nc;A;b\r\n,;x;1\r\n;;\r\n;y;z\r\n": "[{x 1}] line 8: column b",
		"Report\nc,d\nx,1\n":                              "SkipLines",
		"\xff\xfea\x00,\x00b\x00\n\x00\xe9\x00,\x001\x00": "[{é 1}]",
	} {
		expect[pair](t, "f.csv", content, format.Options{}, want)
	}
}

func TestCSV_Options(t *testing.T) {
	type dated struct {
		pair
		At time.Time
	}
	expect[pair](t, "f.csv", "a,a,b\nx,y,1\n", format.Options{}, "ReadOptions.Columns")
	expect[map[string]string](t, "f.csv", "a,a,b\nx,y,1\n", format.Options{}, "column a more than once")
	expect[pair](t, "f.csv", "x,1\ny,2\n", format.Options{NoHeader: true}, "[{x 1} {y 2}]")
	expect[pair](t, "f.csv", "t\n\nk:k\n1:x\n", format.Options{SkipLines: 2, Delimiter: ':', Columns: []string{"b", "a"}}, "[{x 1}]")
	expect[pair](t, "f.csv", "a;b\n-;1.000,0\n;\n", format.Options{DecimalComma: true, Null: []string{"-"}, SkipBlankRows: true}, "[{ 1000}]")
	expect[pair](t, "f.csv", "a,b\n\"\x80\",1\n,\n", format.Options{Encoding: "cp1252", NoQuotes: true, KeepBlankRows: true},
		`[{"€" 1}] line 3: column b: the value is missing`)
	expect[pair](t, "f.csv", "a,b\n\x93\x8c\x8b\x9e,1\n", format.Options{Encoding: "shift_jis"}, "[{東京 1}]")
	expect[pair](t, "f.csv", "a,b\n\xff,1\n", format.Options{Encoding: "shift_jis"}, "not valid shift_jis")
	expect[pair](t, "f.csv", "a,b\nK\x94ln,1\n", format.Options{Encoding: "cp850"}, "[{Köln 1}]")
	expect[string](t, "f", "K\xf6ln", format.Options{}, "[K\xf6ln]")
	expect[string](t, "f", "K\xf6ln", format.Options{Encoding: "utf-8"}, "not valid UTF-8")
	expect[string](t, "f", "a\x00b\x00", format.Options{}, "UTF-16 without a byte order mark")
	expect[dated](t, "f.csv", "a,b,at\nx,1,45356\n", format.Options{}, "Excel's count of days")
	zoned := format.Options{TimeLayouts: []string{"15:04 MST"}}
	expect[dated](t, "f.csv", "a,b,at\nx,1,20:00 UTC\nx,1,20:00 PST\n", zoned,
		`UTC}] line 3: column at: "20:00 PST" has an`)
	expect[pair](t, "f.jsonl", "[\n{\"b\":1}]", format.Options{}, "line 1: this is a JSON array")
	expect[pair](t, "f.jsonl", `[{"b":1}]`, format.Options{}, "line 1: this is a JSON array")
	expect[pair](t, "f.csv", "a,b\n\xfc,1\n", format.Options{Encoding: "utf-8"}, "not valid UTF-8")
	expect[dated](t, "f.csv", "a,b,at\nx,1,05/03/2024\n", format.Options{}, "TimeLayouts")
	expect[dated](t, "f.csv", "a,b,at\nx,1,2023-02-29\n", format.Options{}, "is not a date")
	expect[dated](t, "f.csv", "a,b,at\nx,1,05/03/2024\n", format.Options{TimeLayouts: []string{"2/1/2006"}}, "[{{x 1} 2024-03-05 00:00:00 +0000 UTC}]")
	expect[dated](t, "f.csv", "a,b,at\nx,1,2024-03-05 10:30:00.5+02\n", format.Options{}, "2024-03-05 10:30:00.5 +0200")
	expect[pair](t, "a=x%2Fy/b=7/f.csv", "b\n1\n", format.Options{}, "[{x/y 1}]")
	expect[pair](t, "a=x/b=7/f.jsonl", `{"a":"own"}`, format.Options{}, "[{own 7}]")
	expect[pair](t, "f.jsonl", "{\"b\":1}\n\nnull\n{\"b\":\"x\"}", format.Options{},
		"line 3: expected an object, found null\nline 4: column B: expected a number")
	expect[string](t, "f", "a\rb\r\rc", format.Options{}, "[a b  c]")
	expect[string](t, "f", "a\rb\nc\r\n", format.Options{}, "[a\rb c]")
}

func TestCSV_ReadsNoValueAsAnother(t *testing.T) {
	type amount struct{ B float64 }
	expect[amount](t, "f.csv", "a;b\nx;1.250\n", format.Options{}, "is ambiguous")
	expect[amount](t, "f.csv", "a;b\nx;1.250\n", format.Options{Delimiter: ';'}, "[{1.25}]")
	expect[amount](t, "f.csv", "b\n1\n\n2\n", format.Options{}, "line 3: column b: the value is missing")
	expect[amount](t, "f.csv", "b\n1\n\n2\n", format.Options{SkipBlankRows: true}, "[{1} {2}]")
	type count struct{ B sql.NullInt64 }
	expect[count](t, "f.csv", "b\r\n1\r\n\r\n", format.Options{}, "[{{1 true}} {{0 false}}]")
	expect[count](t, "f.csv", "\n1\n", format.Options{NoHeader: true}, "[{{0 false}} {{1 true}}]")
	expect[count](t, "f.csv", "a,b\n,\n", format.Options{}, "[{{0 false}}]")
	expect[count](t, "f.csv", "b\n"+`"{""Int64"":5,""Valid"":true}"`, format.Options{}, "[{{5 true}}]")
	expect[count](t, "f.jsonl", "{}\n{\"c\":1}", format.Options{}, "[{{0 false}}] line 2: the document has no field")
	expect[struct{ B big.Int }](t, "f.csv", "a,b\nx,\n", format.Options{}, "the value is missing")
	type price struct {
		B int `parquet:",decimal(2:18)"`
	}
	expect[price](t, "f.csv", "b\n12.34\n-0.5\n0\n", format.Options{}, "[{1234} {-50} {0}]")
	expect[price](t, "f.csv", "b\n1234\n", format.Options{}, "[{1234}]")
	expect[price](t, "f.jsonl", `{"b":12.0}`, format.Options{}, "a decimal tag does not scale JSON")
	_, err := readAll[price](memory{"f.csv", "b\n12.5\n12\n"}, format.Options{}, 1000)
	if !errors.Is(err, format.ErrMixedScale) {
		t.Errorf("got %v, want %v", err, format.ErrMixedScale)
	}
}

// TestSplits_ChangeNeitherRecordsNorLines uses random text, most of which is malformed.
func TestSplits_ChangeNeitherRecordsNorLines(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"x", "1", ",", "\t", "\"", "\n", "\n", "\r", " "}
	for range 1000 {
		content := []string{"a,b\n", "a\tb\r\n", "a,b\r"}[random.IntN(3)]
		for range random.IntN(40) {
			content += parts[random.IntN(len(parts))]
		}
		for _, name := range []string{"f.csv", "f.jsonl"} {
			want := fmt.Sprint(readAll[map[string]string](memory{name, content}, format.Options{}, 1000))
			if got := fmt.Sprint(readAll[map[string]string](memory{name, content}, format.Options{}, 1+random.Int64N(9))); got != want {
				t.Fatalf("%s %q: got %q, want %q", name, content, got, want)
			}
		}
	}
}

func TestCompression_IsDetectedAndMustBeComplete(t *testing.T) {
	var plain, zipped bytes.Buffer
	for i := range 100 {
		fmt.Fprintln(&plain, i)
	}
	w := gzip.NewWriter(&zipped)
	_, _ = w.Write(plain.Bytes())
	_ = w.Close()
	want := fmt.Sprint(strings.Fields(plain.String()))
	expect[string](t, "padded", zipped.String()+"\x00\x00", format.Options{}, want)
	expect[string](t, "plain.gz", plain.String(), format.Options{}, want)
	expect[string](t, "f", "PK\x03\x04\n", format.Options{}, "zip archive")
	for _, content := range []string{zipped.String(), contentOf(t, "testdata/lines.bz2"), contentOf(t, "testdata/lines.xz")} {
		expect[string](t, "f", content, format.Options{}, want)
		for n := 10; n < len(content); n++ {
			if _, err := readAll[string](memory{"f", content[:n]}, format.Options{}, 1000); err == nil {
				t.Errorf("%q is read from %d of its %d bytes", content[:3], n, len(content))
			}
		}
	}
}

// oneLine is a file of one line, which takes no memory.
type oneLine int64

func (l oneLine) Name() string { return "f" }
func (l oneLine) Size() int64  { return int64(l) }
func (l oneLine) Stream(from, _ int64) io.ReadCloser {
	return io.NopCloser(io.LimitReader(l, int64(l)-from))
}

var letters = bytes.Repeat([]byte{'x'}, blockSize)

func (l oneLine) Read(to []byte) (int, error) { return copy(to, letters), nil }

func TestLongLine_CostsItsSizeOnce(t *testing.T) {
	for size, budget := range map[oneLine]uint64{40 << 20: 50 << 20, maxLine + 2: 10 << 20} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		all, err := readAll[string](size, format.Options{}, 8<<20)
		runtime.ReadMemStats(&after)
		if (size > maxLine && err != errTooLong) || (size < maxLine && (len(all) != 1 || len(all[0]) != int(size))) {
			t.Errorf("%d bytes: %d lines, %v", size, len(all), err)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > budget {
			t.Errorf("%d bytes: allocated %d", size, used)
		}
	}
}

func TestCSV_CellsLargerThanABlock(t *testing.T) {
	content, want := "a,b\n", []pair(nil)
	for i, n := range []int{1, 30_000, 100_000, 2, 1_200_000, 70_000, 3} {
		want = append(want, pair{strings.Repeat(fmt.Sprint(i, "\"\n,"), n), i})
		content += fmt.Sprintf("\"%s\",%d\n", strings.ReplaceAll(want[i].A, `"`, `""`), i)
	}
	if got, err := readAll[pair](memory{"f.csv", content}, format.Options{}, 1<<20); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%d rows, %v", len(got), err)
	}
}
