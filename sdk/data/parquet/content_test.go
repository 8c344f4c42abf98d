package parquet_test

import (
	"context"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestReuse_GoesByContent(t *testing.T) {
	t.Setenv(data.AddressVariable, t.TempDir())
	type number struct{ N int }
	write := data.Map("write", func(_ context.Context, n int, emit func(number)) error {
		for _, n := range []int{1, n, 9} { // the footer's statistics stay the same
			emit(number{n})
		}
		return nil
	}).Written(parquet.Layout)
	var calls atomic.Int64
	read := data.Sort("read", func(_ context.Context, n number, emit func(int, bool)) error {
		calls.Add(1)
		emit(n.N, true)
		return nil
	}).Reuse(data.Reuse{Version: "1"})
	dir := t.TempDir()
	for _, c := range []struct {
		n       int
		changed int64
		mapped  bool
	}{{n: 4, changed: 100, mapped: true}, {n: 5, changed: 100, mapped: true}, {n: 5, changed: 200}} {
		files := sdktest.Run(t, write, data.List(c.n).To(dir))
		if err := os.Chtimes(files[0].Path, time.Time{}, time.Unix(c.changed, 0)); err != nil {
			t.Fatal(err)
		}
		calls.Store(0)
		var got []int
		for row, err := range sdktest.Run(t, read, parquet.Rows[number](dir)).All(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, row.Key)
		}
		if !slices.Equal(got, []int{1, c.n, 9}) || (calls.Load() > 0) != c.mapped {
			t.Errorf("%+v: got %v after %d calls of the mapper", c, got, calls.Load())
		}
	}
}
