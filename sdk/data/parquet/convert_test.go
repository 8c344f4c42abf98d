package parquet

import (
	"bytes"
	"database/sql"
	"fmt"
	"math"
	"math/big"
	"math/rand"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/quick"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// converted reads a column of the fixture of testdata/oracle.py into T, and checks that the null in
// the next row is a bad record or an empty value, even after a bad record.
func converted[T any](t *testing.T, tag string) string {
	content, err := os.ReadFile("testdata/types/pyarrow.parquet")
	must(t, err)
	rows, err := open(bytes.NewReader(content), int64(len(content)), 0, math.MaxInt64)
	must(t, err)
	defer rows.Close()
	rows.(format.Partitioned).SetPartition(format.PartitionOf("year=2024/u32=7/file"))
	record := reflect.StructOf([]reflect.StructField{{Name: "V", Type: reflect.TypeFor[T](), Tag: reflect.StructTag(`parquet:"` + tag + `"`)}})
	read := func() (*T, error) {
		_, err := rows.Next()
		must(t, err)
		v := reflect.New(record)
		return v.Elem().Field(0).Addr().Interface().(*T), rows.Read(v.Interface())
	}
	value, failed := read()
	if _, bad := failed.(*format.BadRecord); failed != nil && !bad {
		return "fatal: " + failed.Error()
	}
	null, err := read()
	needsValue := format.NeedsValue(reflect.TypeFor[T]())
	isRejected := strings.Contains(fmt.Sprint(err), "the value is missing")
	isEmpty := err == nil && reflect.ValueOf(null).Elem().IsZero()
	if tag != "year" && ((needsValue && !isRejected) || (!needsValue && !isEmpty)) {
		t.Errorf("%s: null became %v, %v", tag, *null, err)
	}
	if failed != nil {
		return failed.Error()
	}
	return fmt.Sprint(*value)
}

func TestRead_ConvertsOrRejects(t *testing.T) {
	for _, c := range [][2]string{
		{converted[time.Time](t, "spark"), "2024-03-05 10:30:00 +0000 UTC"},
		{converted[int64](t, "spark,timestamp(millisecond)"), "1709634600000"},
		{converted[int64](t, "spark"), "fatal: column spark (timestamp) cannot be read into int64"},
		{converted[string](t, "forever"), "9999-12-31"},
		{converted[time.Time](t, "beyond"), "column beyond: a date 185542587100800 seconds from 1970 is outside the years 0 to 9999"},
		{converted[int64](t, "u32"), "4000000000"},
		{converted[float64](t, "u32"), "4e+09"},
		{converted[int32](t, "u32"), "column u32: 4000000000 does not fit into int32"},
		{converted[string](t, "u64"), "18446744073709551615"},
		{converted[int64](t, "u64"), "column u64: 18446744073709551615 does not fit into int64"},
		{converted[float64](t, "u64"), "column u64: 18446744073709551615 does not fit into float64 exactly"},
		{converted[int8](t, "minus"), "-5"},
		{converted[sql.NullInt64](t, "minus"), "{-5 true}"},
		{converted[uint64](t, "minus"), "column minus: -5 does not fit into uint64"},
		{converted[float32](t, "half"), "1.5"},
		{converted[float32](t, "huge"), "column huge: 1e+300 does not fit into float32"},
		{converted[float64](t, "price"), "-12.34"},
		{converted[*big.Rat](t, "price"), "-617/50"},
		{converted[int64](t, "price,decimal(3:18)"), "-12340"},
		{converted[int64](t, "price"), "column price: -12.34 does not fit into int64"},
		{converted[time.Duration](t, "clock"), "1h2m3s"},
		{converted[time.Duration](t, "took"), "1.5ms"},
		{converted[map[string]float64](t, "prices"), "map[a:-12.34]"},
		{converted[map[string]int](t, "prices"), "column prices.value: -12.34 does not fit into int"},
		{converted[any](t, "items"), "[map[n:300] <nil>]"},
		{converted[[]struct{}](t, "items"), "[{} {}]"},
		{converted[[]struct{ N uint8 }](t, "items"), "column items.n: 300 does not fit into uint8"},
		{converted[int](t, "id"), "2"},
		{converted[int](t, "Id"), "fatal: both column ID and column id match the field Id"},
		{converted[int](t, "year"), "2024"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}

func TestRead_SurvivesDamage(t *testing.T) {
	content, err := os.ReadFile("testdata/types/pyarrow.parquet")
	must(t, err)
	failures := 0
	for i := 0; i < len(content); i += 5 {
		content[i] ^= 0x15
		if _, err := readAll[any](content, int64(len(content))); err != nil && strings.Contains(err.Error(), "damaged") {
			failures++
		}
		content[i] ^= 0x15
	}
	if failures == 0 {
		t.Error("no damage was detected")
	}
}

func written[T any](rows ...T) ([]byte, error) {
	var file bytes.Buffer
	w, err := newWriter(&file, format.Fields(reflect.TypeFor[T]()))
	for i := 0; err == nil && i < len(rows); i++ {
		err = w.Write(reflect.ValueOf(&rows[i]).Elem())
	}
	if err == nil {
		err = w.Close()
	}
	return file.Bytes(), err
}

type generated struct {
	Z     string
	Bool  bool
	I8    int8
	U32   uint32
	U64   uint64
	Maybe *int64
	F32   float32
	F64   float64
	Bytes []byte
	Fixed [2]byte
	Inner *struct{ B, A int16 }
}

type sample struct {
	generated
	At     time.Time
	Cents  int64 `parquet:"price,decimal(2:18)"`
	Nested [][]*int
	ByName map[string][]struct{ N int }
}

func TestWrite_IsReadBack(t *testing.T) { writeAndReadBack(t) }

// writeAndReadBack checks some files of random rows, and returns their directory.
func writeAndReadBack(t *testing.T) string {
	dir, rows, random := t.TempDir(), make([]sample, 3000), rand.New(rand.NewSource(1))
	for i := range rows {
		v, _ := quick.Value(reflect.TypeFor[generated](), random)
		rows[i] = sample{generated: v.Interface().(generated), At: time.UnixMicro(random.Int63n(3e17) - 6e16).UTC(), Cents: int64(i - 9),
			Nested: [][][]*int{nil, {}, {nil, {}, {nil, &i}}, {{&i}}}[i%4],
			ByName: []map[string][]struct{ N int }{nil, {}, {"a": nil, "b": {{i}, {2}}}}[i%3]}
	}
	for _, n := range []int{0, 1, len(rows)} {
		content, err := written(rows[:n]...)
		must(t, err)
		got, err := readAll[sample](content, 100_000)
		if err != nil || (n > 0 && !reflect.DeepEqual(rows[:n], got)) || len(got) != n {
			t.Fatalf("%d rows: %v\n%.2000s", n, err, cmp.Diff(rows[:n], got, cmp.AllowUnexported(sample{})))
		}
		must(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(n, ".parquet")), content, 0o644))
	}
	return dir
}

func TestWrite_RejectsWhatParquetCannotHold(t *testing.T) {
	type tree struct{ Children []tree }
	_, recursive := written(tree{})
	_, latin1 := written(struct{ Name string }{"M\xfcller"})
	for want, err := range map[string]error{"recursive type": recursive, "column Name: a Parquet string must be valid UTF-8": latin1} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func BenchmarkRead(b *testing.B) {
	type order struct {
		Customer        string
		Quantity, Cents int64
	}
	orders := make([]order, 200_000)
	for i := range orders {
		orders[i] = order{fmt.Sprintf("C%07d", rand.Intn(100_000)), rand.Int63n(10), rand.Int63n(100_000)}
	}
	content, err := written(orders...)
	must(b, err)
	for b.Loop() {
		rows, err := open(bytes.NewReader(content), int64(len(content)), 0, math.MaxInt64)
		must(b, err)
		var o order
		for more, _ := rows.Next(); more; more, _ = rows.Next() {
			if err := rows.Read(&o); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(orders)), "ns/row")
}

// readBack writes a row with the columns of an export, and reads it as a T.
func readBack[T, From any](t *testing.T, row From) (got T, err error) {
	t.Helper()
	var file bytes.Buffer
	w, err := newWriter(&file, format.Written(reflect.TypeFor[From]()))
	must(t, err)
	must(t, w.Write(reflect.ValueOf(&row).Elem()))
	must(t, w.Close())
	rows, err := open(bytes.NewReader(file.Bytes()), int64(file.Len()), 0, math.MaxInt64)
	must(t, err)
	defer rows.Close()
	_, err = rows.Next()
	must(t, err)
	err = rows.Read(&got)
	return got, err
}

func TestRead_AcceptsTheColumnOfAnEmbeddedPointer(t *testing.T) {
	type Sale struct{ ID int }
	type Contact struct {
		ID    int
		Email string `json:",omitempty"`
	}
	type lead struct {
		Sale
		*Contact
	}
	for _, want := range []lead{{Sale{1}, &Contact{2, "a"}}, {Sale{1}, &Contact{}}, {Sale{1}, nil}} {
		if got, err := readBack[lead](t, want); !reflect.DeepEqual(got, want) || err != nil {
			t.Errorf("got %+v, want %+v; error: %v", got, want, err)
		}
	}
	if got, err := readBack[lead](t, struct{ Contact string }{"Bob"}); got.Contact != nil || err != nil {
		t.Errorf("an unrelated column was read as %+v, %v", got.Contact, err)
	}
	both := struct {
		Email string
		*Contact
	}{"a", &Contact{Email: "b"}}
	if got, err := readBack[lead](t, both); !strings.Contains(fmt.Sprint(err), "lead.Contact cannot be read") {
		t.Errorf("a file with both forms gives %+v, %v", got.Contact, err)
	}
}
