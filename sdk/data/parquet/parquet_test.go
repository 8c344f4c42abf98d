package parquet_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// row is a row of testdata/duckdb.parquet, which DuckDB has written in three row groups:
//
//	select i::INTEGER as Customer, 'name ' || i as name, i*1.5 as total, i%2=0 as paid,
//	  case when i%3=0 then null else i::BIGINT end as maybe, timestamp '2026-12-01 10:00:00' + interval (i) minute as at,
//	  date '2026-12-01' + i::integer%28 as day, (i*1.25)::DECIMAL(10,2) as price, [i, i+1] as list, {'a': i, 'b': 'x'} as nested,
//	  i::SMALLINT as small, i::FLOAT as f32, 'blob'::BLOB as raw from range(5000) r(i)
type row struct {
	Customer int       `json:"customer"`
	Name     string    `json:"name"`
	Total    float64   `json:"total"`
	Paid     bool      `json:"paid"`
	Maybe    *int64    `json:"maybe"`
	At       time.Time `json:"at"`
	Day      time.Time `json:"day"`
	Price    float64   `json:"price"`
	List     []int64   `json:"list"`
	Nested   struct {
		First  int `json:"a"`
		Second string
	} `json:"-"`
	Inner inner  `json:"nested"`
	Small int16  `json:"small"`
	Raw   []byte `json:"raw"`
	Note  string `json:"note,omitempty"`
}

type inner struct {
	A int    `json:"a"`
	B string `json:"B"`
}

const file = "testdata/duckdb.parquet"

func want(i int) row {
	r := row{Customer: i, Name: fmt.Sprint("name ", i), Total: 1.5 * float64(i), Paid: i%2 == 0,
		Price: 1.25 * float64(i), List: []int64{int64(i), int64(i + 1)},
		At:  time.Date(2026, 12, 1, 10, i, 0, 0, time.UTC),
		Day: time.Date(2026, 12, 1+i%28, 0, 0, 0, 0, time.UTC), Inner: inner{i, "x"}, Small: int16(i), Raw: []byte("blob")}
	if i%3 != 0 {
		maybe := int64(i)
		r.Maybe = &maybe
	}
	return r
}

func byCustomer(_ context.Context, r row, emit func(int, row)) error {
	r.At, r.Day = r.At.UTC(), r.Day.UTC()
	emit(r.Customer, r)
	return nil
}

func TestRows_OfAnotherWriter(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	data.Register("here", func(address string) (data.Store, error) { return data.Open(strings.TrimPrefix(address, "here://")) })
	sorted := data.Sort("rows", byCustomer)
	for path, size := range map[string]int64{file: 0, "testdata/*.parquet": 10_000, "here://testdata/duckdb.parquet": 1000} {
		source := parquet.Rows[row](path)
		source.SplitBytes = size
		i := 0
		for got, err := range sdktest.Run(t, sorted, source).All(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want(i), got.Value); diff != "" {
				t.Fatalf("%s by %d bytes: row %d (-want +got):\n%s", path, size, i, diff)
			}
			i++
		}
		if i != 5000 {
			t.Errorf("%s by %d bytes: %d rows", path, size, i)
		}
	}
}

// once runs a MapReduce over rows of a type, without retries.
func once[T any](t *testing.T, path string) error {
	t.Helper()
	t.Setenv(data.AddressVariable, t.TempDir())
	count := data.Sort("count", func(_ context.Context, _ T, emit func(int, int)) error { emit(1, 1); return nil }, sdk.NoRetry())
	_, err := sdktest.Try(t, count, parquet.Rows[T](path))
	return err
}

func TestRows_SaysWhatDoesNotFit(t *testing.T) {
	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	cut := filepath.Join(t.TempDir(), "cut.parquet")
	if err := os.WriteFile(cut, whole[:len(whole)/2], 0o644); err != nil {
		t.Fatal(err)
	}
	for text, err := range map[string]error{
		"no Parquet file, or a damaged one": once[row](t, cut),
		"there is no column Customr": once[struct {
			Customr int
			Name    string
		}](t, file),
		"there is no column nested.C":                 once[struct{ Nested struct{ C int } }](t, file),
		"column price: 1.25 does not fit into int":    once[struct{ Price int }](t, file),
		`column name: "name 0" does not fit into int`: once[struct{ Name int }](t, file),
		"column total: 1.5 does not fit into int":     once[struct{ Total int }](t, file),
		"column maybe: 128 does not fit into int8":    once[struct{ Maybe *int8 }](t, file),
		"goes into a struct":                          once[[]string](t, file),
		"column list (list) cannot be read into int":  once[struct{ List int }](t, file),
		"cannot be read into chan int":                once[struct{ Name chan int }](t, file),
	} {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, text)
		}
	}
}

func TestLayout_IsReadByTheNextJob(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	dir, sorted := t.TempDir(), data.Sort("rows", byCustomer)
	if _, err := sdktest.Run(t, sorted, parquet.Rows[row](file)).Write(t.Context(), dir, parquet.Layout); err != nil {
		t.Fatal(err)
	}
	i := 0
	for got, err := range sdktest.Run(t, sorted, parquet.Rows[row](dir)).All(t.Context()) {
		if diff := cmp.Diff(want(i), got.Value); diff != "" || err != nil {
			t.Fatalf("row %d: %v (-want +got):\n%s", i, err, diff)
		}
		i++
	}
	if i != 5000 {
		t.Errorf("%d rows", i)
	}
}
